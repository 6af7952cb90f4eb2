package daemon

import (
	"context"
	"fmt"
	"io"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

// A start leaves out the changes of its file that have consequences (queues.Start). "chasqui status" lists them until
// the queues and topics agree with the file.

// newStart returns the state of one start. client is of the metadata hosts.
func (f *apiFlags) newStart(client *metadata.Client) *queues.Start {
	identities := func(ctx context.Context) ([]*catalog.Identity, error) { return access.Identities(ctx, client) }
	return &queues.Start{HasAuth: f.Auth != "off", Identities: identities}
}

const (
	// skippedNoticesMax bounds the notices, because a host has a limit of problems. The last one counts the others.
	skippedNoticesMax = 16
	// A check reads each queue and topic with a skipped change. So the pause between two checks grows with their number.
	skippedPauseMin, skippedPauseEach = 10 * time.Second, 100 * time.Millisecond
)

// reportSkipped keeps a notice for each queue and topic with a skipped change. It returns when none is left.
func reportSkipped(ctx context.Context, host node.Host, g *cli.Global, start *queues.Start, attempt applyFunc) {
	quiet := *g
	quiet.Stdout, quiet.Stderr = io.Discard, io.Discard // the start has shown the same lines
	start.DryRun = true
	for shown := map[string]string(nil); ; {
		notices := noticesOf(start.Skipped)
		for subject := range shown {
			if notices[subject] == "" {
				host.Problems.Clear(health.DeclarationSkipped, subject)
			}
		}
		for subject, text := range notices {
			host.Problems.Set(health.DeclarationSkipped, subject, text)
		}
		shown = notices

		pause := max(skippedPauseMin, time.Duration(len(start.Skipped))*skippedPauseEach)
		if len(shown) == 0 || node.Wait(ctx, host.Clock, pause) != nil {
			return
		}
		if err := attempt(ctx, &quiet, start.Remaining); err != nil {
			host.Log.Debug("cannot compare the queues with their declaration", "error", err)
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
