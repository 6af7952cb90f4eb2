package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/level"
	"chasqui/node/localcluster"
	"chasqui/node/secure"
)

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
	return fmt.Errorf("%w\nIf the data of other hosts is damaged too, first read \"Several hosts have lost "+
		"their data\" in docs/disaster.md: chasqui repair puts together what is left.\nTo set its data aside and copy "+
		"everything from the other hosts, run this as the user that the host runs as:\n\n  to=%[2]s/%[3]s$(date "+
		"+%%Y%%m%%d-%%H%%M%%S) && mkdir \"$to\" && find %[2]s -mindepth 1 -maxdepth 1%[4]s -exec mv {} \"$to\" \\; && %[5]s",
		err, cli.Quote(data), identity.DamagedPrefix, stay, strings.Join(command, " "))
}

// unfit gives the error of a server the code for wrong settings if it says that the data folder is not for this host,
// or not for this program, or that an address cannot be one.
func unfit(err error) error {
	var foreign *identity.ForeignError
	var unsupported level.Unsupported
	var address *net.AddrError
	is := func(reason error) bool { return errors.Is(err, reason) }
	if errors.As(err, &foreign) || errors.As(err, &unsupported) || errors.As(err, &address) || slices.ContainsFunc([]error{
		identity.ErrNoIdentity, identity.ErrName, metadata.ErrRefused, secure.ErrNoToken, secure.ErrForgotten,
	}, is) {
		return cli.Misconfigured("%w", err)
	}
	return err
}

// checkHosts returns an error if this program is the wrong version for the data of a host of a local system, before
// anything changes in its folder. system is nil if it is new.
func checkHosts(host node.Host, data string, system *localcluster.File) error {
	if system == nil {
		return nil
	}
	for _, p := range system.Processes {
		var unsupported level.Unsupported // a host reports other errors itself
		if err := identity.CheckLevel(host.Disk, p.ID); errors.As(err, &unsupported) {
			return fmt.Errorf("data folder %s: %w", filepath.Join(data, p.ID), err)
		}
	}
	return nil
}

// lastWordsMax bounds how much of a log's end is searched for them.
const lastWordsMax = 8 << 10

// lastWords returns what a process that ended itself wrote after the last record of its log, or that record if
// nothing follows it.
func lastWords(disk node.Disk, log string) (words string, err error) {
	file, err := disk.Open(log)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return "", err
	}
	begin := max(0, size-lastWordsMax)
	end, err := io.ReadAll(io.NewSectionReader(file, begin, size-begin))
	lines := strings.Split(strings.TrimSpace(string(end)), "\n")
	after := 0
	for i, line := range lines {
		if strings.HasPrefix(line, "time=") || strings.HasPrefix(line, "{") { // a record as text or as JSON
			after = min(i+1, len(lines)-1)
		}
	}
	return strings.Join(lines[after:], "\n"), err
}
