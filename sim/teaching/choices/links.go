package choices

import (
	"fmt"
	"strings"

	"chasqui/sim/teaching/playlink"
)

// Scenarios returns the texts of all runs that the playground can repeat, by the names that links use.
func Scenarios() map[string]string {
	scenarios := map[string]string{}
	for _, c := range all {
		if c.needs != "" {
			continue
		}
		for i := range c.sides {
			scenarios[c.scenarioName(i)] = c.textOf(&c.sides[i])
		}
	}
	return scenarios
}

// scenarioName names the run of a side. Sides that share a run have the same name.
func (c *Choice) scenarioName(side int) string {
	if c.sides[side].lines == "" {
		return "choice " + c.Name
	}
	return fmt.Sprintf("choice %s %d", c.Name, side+1)
}

// textOf returns the scenario of a side. If the playground can run it, it begins with the comments that the playground
// shows as its title and description.
func (c *Choice) textOf(one *side) string {
	if c.needs != "" {
		return c.text
	}
	title, lines := c.title, c.text+"\n"
	if one.lines != "" {
		title += ": " + one.title
		lines += one.lines + "\n"
	}
	return fmt.Sprintf("# %s\n# %s\n# %s\n%s", title, c.Setting, c.compare, lines)
}

// howToRun returns Markdown for one of the Pages: links to the playground, or else the command.
func (c *Choice) howToRun() string {
	const toDocs = "../"
	if c.needs != "" {
		return fmt.Sprintf("**Run it** with `make choices ONLY=%s`.\n%s\n", c.Name,
			wrapped("The playground cannot run it, because it needs "+c.needs+"."))
	}
	if c.sides[0].lines == "" {
		link := playlink.Markdown("Run it in the playground", c.scenarioName(0), toDocs)
		return link + ".\n" + wrapped(c.compare) + "\n"
	}
	var links []string
	for i, one := range c.sides {
		links = append(links, playlink.Markdown(one.title, c.scenarioName(i), toDocs))
	}
	return "Run it in the playground:\n" + strings.Join(links, ";\n") + ".\n" + wrapped(c.compare) + "\n"
}
