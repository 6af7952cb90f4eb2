package bench

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"chasqui/chaos/load"
	"chasqui/chaos/procs"
)

// Chasqui is a version of chasqui as users run it: three machines with signatures, encryption, and TLS between them.
// The command is the path of its binary, after environment variables and before flags of "chasqui serve", such as
// "GOMAXPROCS=1 bin/chasqui --slots=4".
func Chasqui(command string) (System, error) {
	o, err := parseCommand(command)
	if err != nil {
		return System{}, err
	}
	return System{Name: command, Start: func(dir string) (Service, error) {
		o.Dir, o.Logs = dir, dir
		return startChasqui(o)
	}}, nil
}

func parseCommand(command string) (o procs.MachinesOptions, err error) {
	words := strings.Fields(command)
	for len(words) > 0 && strings.Contains(words[0], "=") {
		o.Env, words = append(o.Env, words[0]), words[1:]
	}
	if len(words) == 0 {
		return o, errors.New("\"" + command + "\" names no binary")
	}
	o.Binary, o.Flags = words[0], words[1:]
	return o, nil
}

func startChasqui(o procs.MachinesOptions) (chasqui, error) {
	machines, err := procs.StartMachines(o)
	if err != nil {
		return chasqui{}, err
	}
	key, err := machines.RootKey()
	if err != nil {
		machines.Stop()
		return chasqui{}, err
	}
	sqs := &SQS{API: load.SQS{Endpoints: machines.Endpoints(), Key: load.Key{ID: key[0], Secret: key[1]}}}
	return chasqui{SQS: sqs, Machines: machines}, nil
}

type chasqui struct {
	*SQS
	*procs.Machines
}

func (c chasqui) victim() string { return c.Names[machines-1] }

// Kill implements Recoverer.
func (c chasqui) Kill() { _ = c.Process(c.victim()).End(syscall.SIGKILL) } // which returns no error

// Folder implements Recoverer.
func (c chasqui) Folder() string { return c.Data(c.victim()) }

// LoseDisk implements Recoverer. The host keeps its keys.
func (c chasqui) LoseDisk() error {
	files, err := os.ReadDir(c.Folder())
	for _, file := range files {
		if !strings.HasPrefix(file.Name(), "host-key") {
			err = errors.Join(err, os.RemoveAll(filepath.Join(c.Folder(), file.Name())))
		}
	}
	return err
}

// Return implements Recoverer.
func (c chasqui) Return(lostDisk bool) error {
	if lostDisk {
		return c.Start(c.victim(), "--rejoin")
	}
	return c.Start(c.victim())
}

// CheckWhole implements Recoverer.
func (c chasqui) CheckWhole(string) error { return c.AwaitReady(c.victim()) }

// SQS is the part of a Service that all services with the API of SQS have in common.
type SQS struct {
	API  load.SQS
	urls map[string]string
}

// CreateQueue implements Service.
func (s *SQS) CreateQueue(name string) (err error) {
	if s.urls == nil {
		s.urls = map[string]string{}
	}
	s.urls[name], err = s.API.CreateQueue(name, nil)
	return err
}

// Connect implements Service.
func (s *SQS) Connect(queue string, number, batch int, bodies load.Bodies) (load.Client, error) {
	return s.API.Client(s.urls[queue], number, batch, bodies), nil
}
