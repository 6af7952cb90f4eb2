package app

import (
	"fmt"
	"io"
	"strings"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
)

type manCommand struct{}

// Help is shown by chasqui man --help.
func (*manCommand) Help() string {
	return `The manual page contains the help of all commands.

Example:

    chasqui man | man -l -`
}

// Run prints the manual page in the format of man(7).
func (*manCommand) Run(g *cli.Global, ctx *kong.Context) error {
	version, _ := cli.Version()
	var page manualPage
	page.add(".TH CHASQUI 1 \"\" %q\n.SH NAME\nchasqui \\- %s\n.SH SYNOPSIS\n.B chasqui\n.I command\n[flags]\n.SH "+
		"DESCRIPTION\n", "chasqui "+version, "distributed message queue with the Amazon SQS API")
	page.text(description)
	var settings []*kong.Flag
	for _, flag := range ctx.Model.Flags {
		if flag.Group != nil {
			settings = append(settings, flag)
		}
	}
	page.add(".SH FLAGS OF ALL COMMANDS\n")
	page.flags(settings)
	for _, group := range commandGroups {
		page.add(".SH %s\n", strings.ToUpper(strings.TrimSuffix(group.title, ":")))
		for _, name := range group.commands {
			page.command(childNamed(ctx.Model.Node, name))
		}
	}
	_, err := io.WriteString(g.Stdout, page.String())
	return err
}

// manualPage is a text in the format of man(7).
type manualPage struct{ strings.Builder }

func (p *manualPage) add(format string, args ...any) { fmt.Fprintf(p, format, args...) }

// command adds a command and those below it.
func (p *manualPage) command(n *kong.Node) {
	p.add(".SS %s\n", plain(n.Summary()))
	p.text(n.Help + "\n\n" + n.Detail)
	for _, argument := range n.Positional {
		p.entry(argument.ShortSummary(), argument.Help)
	}
	p.flags(n.Flags)
	for _, child := range n.Children {
		p.command(child)
	}
}

func (p *manualPage) flags(flags []*kong.Flag) {
	for _, flag := range flags {
		if !flag.Hidden && flag.Name != "help" {
			p.entry(flag.String(), flag.Help)
		}
	}
}

// entry adds a term and what it means.
func (p *manualPage) entry(term, meaning string) {
	p.add(".TP\n.B %s\n%s\n", plain(term), plain(meaning))
}

// text adds paragraphs. Lines that begin with spaces are examples and stay as they are.
func (p *manualPage) text(text string) {
	example := false
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if indented := strings.HasPrefix(line, "    "); line != "" && indented != example {
			p.add("%s\n", map[bool]string{true: ".EX", false: ".EE"}[indented])
			example = indented
		}
		if line == "" && !example {
			line = ".PP"
		} else {
			line = plain(line)
		}
		p.add("%s\n", line)
	}
	if example {
		p.add(".EE\n")
	}
}

// plain returns a line that man shows as it is.
func plain(line string) string {
	return `\&` + strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~",
		`\(ti`).Replace(line)
}
