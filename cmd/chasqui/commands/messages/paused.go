package messages

import (
	"context"
	"encoding/json"
	"fmt"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
)

const pausedAttribute, redriveTargetsAttribute = "ChasquiPaused", "ChasquiRedriveTargets"

// notePause reports whether a queue is paused, and says so. A queue counts as not paused if the service does not tell,
// because the commands need no right to ask.
func notePause(ctx context.Context, g *cli.Global, c *access.Connection, url *string) bool {
	attributes, err := c.Attributes(ctx, url, pausedAttribute)
	if err != nil || attributes[pausedAttribute] != "true" {
		return false
	}
	fmt.Fprintf(g.Stderr, "note: %s is paused, and delivers no messages until you run \"chasqui queue resume %[1]s\"\n",
		access.QueueName(*url))
	return true
}

// notePausedTargets calls notePause for each queue that a redrive may fill, as far as the service names them.
func (c *deadLetterRedriveCommand) notePausedTargets(ctx context.Context, g *cli.Global, service *access.Connection) {
	targets := []string{c.To}
	if from, err := service.QueueURL(ctx, c.Queue); err == nil && c.To == "" {
		attributes, _ := service.Attributes(ctx, from, redriveTargetsAttribute)
		if json.Unmarshal([]byte(attributes[redriveTargetsAttribute]), &targets) != nil { // the service has not told
			targets, _ = originsOf(ctx, service, from)
		}
	}
	for _, target := range targets {
		if c.toSubscription() || queuefile.CheckName(access.QueueName(target)) != nil {
			continue
		}
		if url, err := service.QueueURL(ctx, target); err == nil {
			notePause(ctx, g, service, url)
		}
	}
}
