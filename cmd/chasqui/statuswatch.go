package main

import (
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
	"chasqui/node/health"
)

// watchInterval is the time between two looks at a cluster.
const watchInterval = time.Second

// watch shows a report on the terminal, and newer ones in its place until the user has seen enough. It returns the last
// one. What is wrong comes first, because a terminal may be too small for the rest.
func (c *statusCommand) watch(g *cli.Global, r *report) (*report, error) {
	g = g.WithoutLog()
	ctx, release := cli.UntilSignal()
	defer release()
	host, err := cli.OpenHost(g, "status", "")
	if err != nil {
		return nil, err
	}
	defer host.Tasks.Stop()
	live, paint := cli.NewLive(g.Stdout), cli.Painter(g.Stdout)
	for {
		text := coloured(paint, r.verdict()+r.problems()+"\n"+r.tablesFor(g.Stdout))
		if err := live.Show(strings.Split(strings.TrimSuffix(text, "\n"), "\n")...); err != nil {
			return nil, err
		}
		if node.Wait(ctx, host.Clock, watchInterval) != nil {
			return r, nil
		}
		if r, err = c.look(g); err != nil {
			return nil, err
		}
	}
}

// coloured stresses the lines that say how the cluster is, and what is wrong.
func coloured(paint func(cli.Colour, string) string, text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		switch {
		case strings.HasPrefix(line, strings.ToUpper(string(health.Critical))), strings.Contains(line, healthy(false)):
			lines[i] = paint(cli.Red, line)
		case strings.HasPrefix(line, strings.ToUpper(string(health.Warning))),
			strings.HasPrefix(line, strings.ToUpper(string(health.Notice))):
			lines[i] = paint(cli.Yellow, line)
		case strings.HasSuffix(line, "the cluster is "+healthy(true)):
			lines[i] = paint(cli.Green, line)
		}
	}
	return strings.Join(lines, "\n")
}
