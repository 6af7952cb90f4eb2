package daemon

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node"
	"chasqui/node/exitcause"
	"chasqui/node/identity"
)

// onlyCopyError rejects a data directory with acknowledged writes that the other hosts have lost. The directory is
// intact, but as with damage, another start does not help.
type onlyCopyError string

func (e onlyCopyError) Error() string { return string(e) }
func (onlyCopyError) Unwrap() error   { return node.ErrDamaged }

// explainDamage adds to an error about damaged data how the host gets it back from the others. command is the process's
// command line. All steps are one command, so that no supervisor starts the host on the empty folder in between. The
// folder itself stays, because a disk may be mounted there, and so do the keys.
func explainDamage(err error, data string, command []string) error {
	if !errors.Is(err, node.ErrDamaged) && !errors.Is(err, errHasData) {
		return err
	}
	command = slices.Clone(command)
	if !slices.Contains(command, "--rejoin") {
		command = append(command, "--rejoin")
	}
	for i := range command {
		command[i] = cli.Quote(command[i])
	}
	data = strings.TrimRight(data, "/")
	stay := ""
	for _, name := range []string{
		identity.DamagedPrefix + "*", identity.KeyName + "*", identity.PinsName, identity.KeyringName,
		identity.RootKeyName, "lost+found",
	} {
		stay += fmt.Sprintf(" ! -name '%s'", name)
	}
	rejoin := fmt.Sprintf("to=%[1]s/%[2]s$(date +%%Y%%m%%d-%%H%%M%%S) && mkdir \"$to\" && "+
		"find %[1]s -mindepth 1 -maxdepth 1%[3]s -exec mv {} \"$to\" \\; && %[4]s",
		cli.Quote(data), identity.DamagedPrefix, stay, strings.Join(command, " "))
	rejoin += exitcause.NeedsData.Tag()
	if errors.As(err, new(onlyCopyError)) {
		return fmt.Errorf("%w\nThis data directory has the only copy of acknowledged writes, so do not delete it.\n"+
			"1. Save its messages:\n\n  chasqui export %s rescued\n\n"+
			"2. Send the lost ones again, as \"A machine has returned from a snapshot\" in docs/disaster.md says. "+
			"It also covers hosts with a single role.\n"+
			"3. Only then let this host copy everything from the other hosts. This command keeps the old data in a "+
			"subdirectory. Run it as the user that the host runs as:\n\n  %s", err, cli.Quote(data), rejoin)
	}
	return fmt.Errorf("%w\nIf the data of other hosts is damaged too, first read \"Several hosts have lost their data\" "+
		"in docs/disaster.md: chasqui repair merges what is left.\nTo move this host's data aside and copy everything from "+
		"the other hosts, run this as the user that the host runs as:\n\n  %s", err, rejoin)
}
