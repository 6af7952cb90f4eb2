package app

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/daemon"
)

// configCommand are the commands about settings.
type configCommand struct {
	Check configCheckCommand `cmd:"" help:"Validate a configuration file and the environment variables."`
}

// Help is shown by chasqui config --help.
func (*configCommand) Help() string {
	return `Each chasqui process reads its settings from these sources, in order of precedence:

    --max-memory 4096          a flag on the command line
    CHASQUI_MAX_MEMORY=4096    an environment variable
    max-memory: 4096           the YAML file of --config, at the top level or in the section of one command

To see the settings of a command such as serve, use its --help. "chasqui man" shows all settings.

Example:

    chasqui config check /etc/chasqui/chasqui.yaml`
}

type configCheckCommand struct {
	File string `arg:"" optional:"" help:"Configuration file. Default: the value of --config." type:"path"`
}

// Help is shown by chasqui config check --help.
func (*configCheckCommand) Help() string {
	return `Reports all errors in the configuration without starting anything. Run it before you restart a host. The exit
code is 2 if there is an error.

If the file has a section for a command, with all the settings that the command requires, those settings are also
validated in combination.

Examples:

    chasqui config check /etc/chasqui/chasqui.yaml
    chasqui config check                            # the variables, and the file that CHASQUI_CONFIG names`
}

// Run looks for mistakes in the file. Those in the names of variables have been found before.
func (c *configCheckCommand) Run(g *cli.Global, ctx *kong.Context) error {
	said := "no errors found"
	if path := cmp.Or(c.File, g.Config); path != "" {
		file := &configFile{global: g}
		if err := file.load(path); err != nil {
			return cli.Misused("%s: %w", path, err)
		}
		found := file.mistakes(ctx.Model)
		if len(found) == 0 {
			var missing []string
			found, missing = file.tryCommands(ctx.Model, path)
			said = strings.Join(append([]string{said}, missing...), "\n")
		}
		if len(found) > 0 {
			return cli.Misused("%s: %w", path, errors.Join(found...))
		}
	}
	_, err := fmt.Fprintln(g.Stdout, said)
	return err
}

// tryCommands reads the command line of each server command that has a section in the file. What a command needs and
// the file lacks can come from the command line, so such a command is not tried, and missing has what to say of it.
func (c *configFile) tryCommands(app *kong.Application, path string) (found []error, missing []string) {
	sections := 0
	for _, command := range app.Children {
		if c.section(command) == nil || !isServer(command) {
			continue
		}
		sections++
		has := func(name string) bool { return c.section(command)[name] != nil || c.content[name] != nil }
		var lacks []string
		for _, flag := range command.Flags {
			if flag.Required && !has(flag.Name) {
				lacks = append(lacks, "--"+flag.Name)
			}
		}
		if command.Name == "serve" && !has("hosts") && !has("alone") {
			lacks = append(lacks, "--hosts or --alone")
		}
		if len(lacks) > 0 {
			missing = append(missing, fmt.Sprintf("chasqui %s also needs %s, which the file does not set",
				command.Name, strings.Join(lacks, " and ")))
			continue
		}
		parser, err := NewParser(&CommandLine{Global: cli.Global{Stdout: io.Discard, Stderr: io.Discard}}, func(int) {})
		var parsed *kong.Context
		if err == nil {
			parsed, err = parser.Parse([]string{command.Name, "--config=" + path})
		}
		if err != nil {
			found = append(found, err)
			continue
		}
		for _, flag := range parsed.Flags() {
			if err := daemon.CheckQueueFiles(c.global, flag); errors.Is(err, fs.ErrNotExist) { // it may be for another machine
				missing = append(missing, fmt.Sprintf("chasqui %s also needs the --queues file: %v", command.Name, err))
			} else if err != nil {
				found = append(found, fmt.Errorf("%s: %w", command.Name, err))
			}
		}
		for _, file := range issuerKeyFiles(parsed) {
			if err := daemon.CheckIssuerKeys(c.global, file); errors.Is(err, fs.ErrNotExist) { // it may be for another machine
				missing = append(missing, fmt.Sprintf("chasqui %s also needs the file %s", command.Name, file))
			} else if err != nil {
				found = append(found, fmt.Errorf("%s: --issuer-keys %s: %w", command.Name, file, err))
			}
		}
	}
	if sections == 0 { // the same settings can be for any command
		missing = append(missing, "settings were only checked one by one: to check them together, "+
			"put them in the section of a command such as serve")
	}
	return found, missing
}

// issuerKeyFiles returns the files of --issuer-keys.
func issuerKeyFiles(parsed *kong.Context) []string {
	for _, flag := range parsed.Flags() {
		if files, ok := flag.Target.Interface().(map[string]string); ok && flag.Name == "issuer-keys" {
			return slices.Sorted(maps.Values(files))
		}
	}
	return nil
}

// unusedVariables returns an error for each variable that has the name of a flag of a command, if the flag does not
// take its value from there.
func unusedVariables(ctx *kong.Context, command *kong.Node) (found []error) {
	if isServer(command) { // which takes all its flags from there
		name := variableOf("queues")
		if err := unusedQueues(command, name); err != nil && os.Getenv(name) != "" {
			return []error{err}
		}
		return nil
	}
	for _, flag := range slices.Concat(command.AllFlags(false)...) {
		name := variableOf(flag.Name)
		taken := flag.Group != nil || slices.Contains(flag.Tag.Envs, name) || cli.OnCommandLine(ctx, flag.Name)
		if os.Getenv(name) != "" && !taken {
			text := "the environment variable %s is ignored: pass --%s on the command line"
			found = append(found, fmt.Errorf(text, name, flag.Name))
		}
	}
	return found
}

// unusedQueues returns a warning if a source declares queues for a server that does not create them, and otherwise nil.
// That is no mistake, because hosts with different roles can share their settings.
func unusedQueues(command *kong.Node, source string) error {
	at := slices.IndexFunc(command.Flags, func(flag *kong.Flag) bool { return flag.Name == "queues" })
	switch {
	case at < 0 && isServer(command):
		return fmt.Errorf("chasqui %s does not create the queues and topics in %s: run chasqui queue apply when the "+
			"cluster is ready", command.Name, source)
	case command.Name == "exam":
		return fmt.Errorf("chasqui exam does not create the queues and topics in %s: pass --queues on the command line",
			source)
	}
	return nil
}

// misspeltVariables returns an error for each variable whose name is nearly that of a setting. Others are not ours:
// Kubernetes sets CHASQUI_SERVICE_HOST for a service of that name.
func misspeltVariables(app *kong.Node) (found []error) {
	var flags []*kong.Flag
	addFlags(app, &flags)
	var settings, names []string
	for _, flag := range flags {
		names = append(names, flag.Name)
		if isSetting(flag) {
			settings = append(settings, flag.Name)
		}
	}
	for _, variable := range os.Environ() {
		variable, _, _ = strings.Cut(variable, "=")
		name, ours := strings.CutPrefix(variable, cli.VariablePrefix)
		name = strings.ToLower(strings.ReplaceAll(name, "_", "-"))
		if !ours || slices.Contains(names, name) {
			continue
		}
		if meant := cli.Nearest(name, settings); meant != "" {
			found = append(found, fmt.Errorf("the environment variable %s is not a setting, did you mean %s?",
				variable, variableOf(meant)))
		}
	}
	return found
}
