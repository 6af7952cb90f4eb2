package daemon

import (
	"strings"

	"github.com/alecthomas/kong"
)

// adminFlags are flags of every command that runs one role.
type adminFlags struct {
	Admin string `help:"${admin}" placeholder:"HOST:PORT"`
}

// DefaultAdminAddress is the default admin address of "dev" and "up".
const DefaultAdminAddress = "127.0.0.1:9325"

// HelpVariables inserts the help texts that are too long for the tags of their flags, which cannot be split into lines.
// With kong.Vars, kong would scan every text once for each flag of the program, which doubles the time to start it.
func HelpVariables() kong.Option {
	const paths = "/livez, /readyz, /servingz, /metrics and /debug/pprof/"
	texts := strings.NewReplacer(
		"${adminPaths}", paths,
		"${firstAdmin}", "Address of "+paths+" of the first frontend; chasqui status shows the others.",
		"${admin}", "Address of /livez, /readyz, /servingz, /metrics, /metrics/queues and, for this machine only, "+
			"/debug/pprof/; disabled if empty. Expose it only to your own network.",
		"${maxMemory}", "Memory limit for messages that cannot be spilled to disk, such as 4GiB. A bare number means "+
			"MiB, and 0 means no limit. Near the limit, the largest queues reject sends. Default: half of the "+
			"machine's or container's memory above 768 MiB, but at least a quarter of all its memory, and at most "+
			"8GiB.",
	)
	return kong.PostBuild(func(k *kong.Kong) error {
		return kong.Visit(k.Model, func(visited kong.Visitable, next kong.Next) error {
			if value, ok := visited.(*kong.Value); ok {
				value.Help = texts.Replace(value.Help)
			}
			return next(nil)
		})
	})
}
