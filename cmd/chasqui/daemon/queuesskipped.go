package daemon

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/identity"
)

// A start leaves out the changes of its file that have consequences (queues.Start). "chasqui status" lists them until
// the queues and topics agree with the file.

// newStart returns the state of one start. client is of the metadata hosts.
func (f *apiFlags) newStart(client *metadata.Client) *queues.Start {
	identities := func(ctx context.Context) ([]*catalog.Identity, error) { return metadata.Identities(ctx, client) }
	return &queues.Start{HasAuth: f.Auth != "off", Identities: identities}
}

const (
	// skippedNoticesMax bounds the notices, because a host has a limit of problems. The last one counts the others.
	skippedNoticesMax = 16
	// A check reads each queue and topic with a skipped change. So the pause between two checks grows with their number.
	skippedPauseMin, skippedPauseEach = 10 * time.Second, 100 * time.Millisecond
)

// reportSkipped calls publish with a text for each queue and topic with a skipped change, by their subjects, whenever
// that changes. It returns when none is left.
func reportSkipped(ctx context.Context, host node.Host, g *cli.Global, start *queues.Start, attempt applyFunc,
	publish func(notices map[string]string)) {
	quiet := *g
	quiet.Stdout, quiet.Stderr = io.Discard, io.Discard // the start has shown the same lines
	start.DryRun = true
	var shown map[string]string
	for {
		if notices := noticesOf(start.Skipped); shown == nil || !maps.Equal(notices, shown) {
			publish(notices)
			shown = notices
		}
		pause := max(skippedPauseMin, time.Duration(len(start.Skipped))*skippedPauseEach)
		if len(shown) == 0 || node.Wait(ctx, host.Clock, pause) != nil {
			return
		}
		if err := attempt(ctx, &quiet, start.Remaining); err != nil {
			host.Log.Debug("cannot compare the queues with their declaration", "error", err)
		}
	}
}

// asProblems returns a function that publishes notices as the problems of a host.
func asProblems(host node.Host) func(notices map[string]string) {
	var shown map[string]string
	return func(notices map[string]string) {
		for subject := range shown {
			if notices[subject] == "" {
				host.Problems.Clear(health.DeclarationSkipped, subject)
			}
		}
		for subject, text := range notices {
			host.Problems.Set(health.DeclarationSkipped, subject, text)
		}
		shown = notices
	}
}

// inFile is asProblems for "chasqui up", whose own process is no host of the cluster. host has the data directory.
func inFile(host node.Host) func(notices map[string]string) {
	return func(notices map[string]string) {
		text, err := json.Marshal(notices)
		if err == nil {
			err = identity.WriteFile(host.Disk, queues.SkippedFile, text)
		}
		if err != nil {
			host.Log.Warn("chasqui status cannot show which declared changes were left out", "error", err)
		}
	}
}

// noticesOf returns the texts of the notices by their subjects.
func noticesOf(skipped []queues.Skipped) map[string]string {
	notices := map[string]string{}
	for i, s := range skipped {
		if i == skippedNoticesMax-1 && len(skipped) > skippedNoticesMax {
			notices["other queues and topics"] = fmt.Sprintf("%d more differ from the file: the server's log lists them",
				len(skipped)-i)
			break
		}
		notices[s.Subject] = s.Text
	}
	return notices
}
