package status

import (
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
)

// watchInterval is the time between two refreshes.
const watchInterval = time.Second

// watch redraws the report on the terminal until a signal arrives, and returns the last report.
func (c *Command) watch(g *cli.Global, r *Report) (_ *Report, err error) {
	g = g.WithoutLog()
	ctx, release := cli.UntilSignal()
	defer release()
	live, paint := cli.NewLive(g.Stdout), cli.Painter(g.Stdout)
	for {
		text := r.summary(paint) + r.problems(paint) + "\n" + r.paintHosts(paint, r.tablesFor(g.Stdout))
		if err := live.Show(strings.Split(strings.TrimSuffix(text, "\n"), "\n")...); err != nil {
			return nil, err
		}
		if node.Wait(ctx, cli.Clock(), watchInterval) != nil {
			return r, nil
		}
		if r, err = c.collect(g); err != nil {
			return nil, err
		}
	}
}
