package disk

import (
	"context"
	"log/slog"

	"chasqui/backend/activity"
	"chasqui/node"
)

// pastFolder is where a backend host has what it remembers of its queues; backend/server names it.
const pastFolder = "past/short"

// Past returns what a host remembers of its queues, the oldest round first. d is read, and may be a copy.
func Past(d node.Disk) (rounds []activity.Round, err error) {
	log, err := activity.Open(node.Host{Disk: d, Log: slog.New(slog.DiscardHandler)}, pastFolder, activity.Keep)
	if err != nil {
		return nil, err
	}
	err = log.Read(context.Background(), 0, func(r *activity.Round) { rounds = append(rounds, *r) })
	return rounds, err
}
