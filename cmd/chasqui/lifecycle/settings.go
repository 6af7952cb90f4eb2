package lifecycle

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/metadata/catalog"
	"chasqui/node/secure"
)

// Settings are the flags of "chasqui serve" that concern its lifecycle, and two facts about the machine.
type Settings struct {
	Data, Self, Cluster, Cell, Zone string
	Hosts                           []string
	Alone, Tiebreaker, Rejoin       bool
	AdoptDev                        bool
	Shards                          int
	// Join is the text of a token, or "".
	Join string

	// Hostname is the name of the machine, or "" if it is unknown.
	Hostname string
	// OwnHosts are those of Hosts that have an address of this machine. Decide reads them only if NeedsOwnHosts is true.
	OwnHosts []string
}

// Address returns where the host with a name listens for other hosts. The port is the same on all hosts.
func (s *Settings) Address(name string) string {
	_, port, _ := net.SplitHostPort(s.Cluster) // Validate has checked it
	return net.JoinHostPort(name, port)
}

// Validate returns an error if the flags contradict each other, whatever the data directory holds.
func (s *Settings) Validate() error {
	if err := s.validateTiebreaker(); err != nil {
		return err
	}
	validateMode := s.validateHosts
	if s.Alone {
		validateMode = s.validateAlone
	}
	if err := validateMode(); err != nil {
		return err
	}
	if _, _, err := s.parseCell(); err != nil {
		return err
	}
	if _, _, err := net.SplitHostPort(s.Cluster); err != nil {
		return fmt.Errorf("--cluster %s: %w", s.Cluster, err)
	}
	return nil
}

func (s *Settings) validateTiebreaker() error {
	switch {
	case !s.Tiebreaker:
		return nil
	case s.Alone:
		return errors.New("--tiebreaker cannot be used with --alone: a tiebreaker serves no clients, " +
			"and needs two other machines")
	case s.Cell != "":
		return errors.New("--tiebreaker cannot be used with --cell: a tiebreaker is a metadata host, " +
			"and belongs to the first cell")
	case s.Zone == "" || s.Zone == "local":
		return errors.New("--tiebreaker needs --zone with the name of its site, which must differ from both data centers")
	}
	return nil
}

func (s *Settings) validateHosts() error {
	switch {
	case len(s.Hosts) == 0 && s.Join != "":
		return errors.New("--join needs --hosts with the first three machines. If one machine grows to three, these are " +
			"that machine and the two new ones")
	case len(s.Hosts) == 0:
		return errors.New("give --hosts with the first three machines of the cluster, or --alone for a single machine")
	case len(s.Hosts) != hosts.Founders:
		return fmt.Errorf("--hosts %s: list exactly the first three hosts, even on hosts that are added later", s.hostList())
	}
	return nil
}

func (s *Settings) validateAlone() error {
	switch {
	case len(s.Hosts) > 0:
		return errors.New("--alone cannot be used with --hosts: keep --alone for a single machine, " +
			"or --hosts for three or more")
	case s.Join != "":
		return errors.New("--alone cannot be used with --join: a single machine needs no token, " +
			"and a machine that joins a cluster needs --hosts instead of --alone")
	}
	return s.validateFirstMachine()
}

// validateFirstMachine rejects the flags that a machine never has if it began alone.
func (s *Settings) validateFirstMachine() error {
	switch {
	case s.Cell != "":
		return errors.New("--cell: a machine that begins with --alone belongs to the first cell")
	case s.Shards > 0:
		return errors.New("--shards: a cluster that begins with --alone cannot have shards, because it could not grow then")
	}
	return nil
}

func (s *Settings) hostList() string { return strings.Join(s.Hosts, ",") }

// parseCell returns the name of a further cell and its first three machines. Both are empty without --cell.
func (s *Settings) parseCell() (id string, managers []string, err error) {
	if s.Cell == "" {
		return "", nil, nil
	}
	id, names, _ := strings.Cut(s.Cell, "=")
	managers = strings.Split(names, ",")
	if id == "" || slices.Contains(managers, "") || len(managers) != hosts.Founders {
		return "", nil, fmt.Errorf("--cell %s: give the cell's name and its first three machines, such as cell-2=D,E,F",
			s.Cell)
	}
	if id == catalog.FirstCell {
		return "", nil, fmt.Errorf("--cell %s: this is the name of the first cell, that of --hosts; choose another name",
			s.Cell)
	}
	return id, managers, nil
}

// Token returns the token of --join, or nil if there is none.
func (s *Settings) Token() (*secure.Token, error) {
	if s.Join == "" {
		return nil, nil
	}
	token, err := secure.ParseToken(s.Join)
	if err != nil {
		return nil, fmt.Errorf("--join: %w", err)
	}
	return token, nil
}
