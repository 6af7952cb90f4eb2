package procs

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"chasqui/node/nodetest/panics"
	"chasqui/node/nodetest/ports"
)

// MachinesOptions describe machines to start.
type MachinesOptions struct {
	Binary string   // the built chasqui
	Dir    string   // folder for the data of all machines
	Logs   string   // folder for their logs, and for the contexts that they write
	Flags  []string // further flags of "chasqui serve"
	Env    []string // further environment variables, such as "GOMAXPROCS=1"
	// Alone makes it one machine with --alone.
	Alone bool
	// Cgroups, unless it is nil, has the directory of a control group for each machine.
	Cgroups []string
}

// Machines are three processes of "chasqui serve" that form a cluster. Each plays a machine, with a loopback address of
// its own.
type Machines struct {
	Names []string // the addresses

	options                 MachinesOptions
	clients, cluster, admin string // ports
	running                 map[string]*Process
}

// readyTimeout bounds the start of a machine, which waits for the others.
const readyTimeout = 2 * time.Minute

// StartMachines founds a cluster, and returns when all machines are ready. The error wraps syscall.EADDRNOTAVAIL if
// this computer has only one loopback address.
func StartMachines(o MachinesOptions) (*Machines, error) {
	m, err := PlanMachines(o)
	if err != nil {
		return nil, err
	}
	if err := m.found(); err != nil {
		m.Stop()
		return nil, err
	}
	return m, nil
}

// PlanMachines is StartMachines without the start.
func PlanMachines(o MachinesOptions) (*Machines, error) {
	m := &Machines{Names: []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}, options: o, running: map[string]*Process{}}
	if err := m.findPorts(); err != nil {
		return nil, fmt.Errorf("find free ports: %w", err)
	}
	if o.Alone {
		m.Names = m.Names[:1]
	}
	return m, nil
}

func (m *Machines) findPorts() error {
	if err := CheckLoopback(m.Names[2]); err != nil {
		return err
	}
	for _, port := range []*string{&m.clients, &m.cluster, &m.admin} {
		address, err := ports.Reserve()
		if err != nil {
			return err
		}
		_, *port, _ = net.SplitHostPort(address) // it has a port
	}
	return nil
}

// CheckLoopback returns an error that wraps syscall.EADDRNOTAVAIL if this computer lacks the given loopback address.
// Linux has all of 127.0.0.0/8.
func CheckLoopback(ip string) error {
	listener, err := net.Listen("tcp", ip+":0")
	if err != nil {
		return err
	}
	return listener.Close()
}

func (m *Machines) found() error {
	if m.options.Alone {
		if err := m.Start(m.Names[0]); err != nil {
			return err
		}
		return m.AwaitReady(m.Names[0])
	}
	token, err := m.run("host", "invite", "--found")
	if err != nil {
		return err
	}
	for _, name := range m.Names {
		if err := m.Start(name, "--join", strings.TrimSpace(token)); err != nil {
			return err
		}
	}
	for _, name := range m.Names {
		if err := m.AwaitReady(name); err != nil {
			return err
		}
	}
	return nil
}

// run runs a command of the binary, and returns what it prints.
func (m *Machines) run(words ...string) (string, error) {
	command := exec.Command(m.options.Binary, words...)
	command.Env = m.environment("operator")
	var errs strings.Builder
	command.Stderr = &errs
	output, err := command.Output()
	if err != nil {
		return "", fmt.Errorf("chasqui %s: %w: %s", strings.Join(words, " "), err, errs.String())
	}
	return string(output), nil
}

func (m *Machines) environment(name string) []string {
	contexts := "CHASQUI_CONTEXTS=" + filepath.Join(m.options.Logs, name+"-contexts")
	return slices.Concat(os.Environ(), []string{contexts}, m.options.Env)
}

// Data returns the data folder of a machine.
func (m *Machines) Data(name string) string { return filepath.Join(m.options.Dir, name) }

// Process returns the latest process of a machine.
func (m *Machines) Process(name string) *Process { return m.running[name] }

// Endpoints returns where clients reach the machines.
func (m *Machines) Endpoints() []string {
	var all []string
	for _, name := range m.Names {
		all = append(all, net.JoinHostPort(name, m.clients))
	}
	return all
}

// AdminPort returns the port of each machine's admin server.
func (m *Machines) AdminPort() string { return m.admin }

// Internal returns where the others reach the first machine. All machines have this port.
func (m *Machines) Internal() []string { return []string{net.JoinHostPort(m.Names[0], m.cluster)} }

// Start starts a machine, with further flags.
func (m *Machines) Start(name string, flags ...string) error {
	if m.options.Alone {
		flags = append([]string{"--alone"}, flags...)
	}
	if !slices.Contains(flags, "--alone") {
		flags = append([]string{"--hosts", strings.Join(m.Names, ",")}, flags...)
	}
	arguments := slices.Concat([]string{
		"serve", "--data", m.Data(name), "--self", name,
		"--listen", net.JoinHostPort(name, m.clients), "--cluster", net.JoinHostPort(name, m.cluster),
		"--admin", net.JoinHostPort(name, m.admin),
	}, m.options.Flags, flags)
	command := exec.Command(m.options.Binary, arguments...)
	if m.options.Cgroups != nil { // the process must be in its group when it reads its limit
		const enter = `echo $$ > "$0/cgroup.procs" && exec "$@"`
		group := m.options.Cgroups[slices.Index(m.Names, name)]
		command = exec.Command("sh", slices.Concat([]string{"-c", enter, group}, command.Args)...)
	}
	command.Env = m.environment(name)
	started, err := Run(command, filepath.Join(m.options.Logs, name+".log"))
	if err == nil {
		m.running[name] = started
	}
	return err
}

// AwaitReady waits until a machine is ready.
func (m *Machines) AwaitReady(name string) error {
	err := m.running[name].Await(readyTimeout, func() error {
		answer, err := http.Get("http://" + net.JoinHostPort(name, m.admin) + "/readyz")
		if err == nil && answer.StatusCode != http.StatusOK {
			err = errors.New(answer.Status)
		}
		if answer != nil {
			_ = answer.Body.Close() // its status is what matters
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s is not ready: %w", name, err)
	}
	return nil
}

// Metrics returns the metrics of a machine.
func (m *Machines) Metrics(name string) ([]byte, error) { return m.Get(name, "/metrics") }

// Get returns a page of a machine's admin server.
func (m *Machines) Get(name, path string) ([]byte, error) {
	client := http.Client{Timeout: readyTimeout}
	answer, err := client.Get("http://" + net.JoinHostPort(name, m.admin) + path)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	return io.ReadAll(answer.Body)
}

// Describe returns what "chasqui status" and "chasqui top" print, also if they fail.
func (m *Machines) Describe() (text string) {
	for _, name := range []string{"status", "top"} {
		command := exec.Command(m.options.Binary, name, "--data", m.Data(m.Names[0]))
		command.Env = m.environment("operator")
		output, _ := command.CombinedOutput() // the output has the error
		text += string(output)
	}
	return text
}

// NewAccount makes an account, and returns the id and the secret of its root key.
func (m *Machines) NewAccount(id string) (key [2]string, err error) {
	data := "--data=" + m.Data(m.Names[0])
	if _, err := m.run("account", "create", id, data); err != nil {
		return key, err
	}
	dir, err := os.MkdirTemp(m.options.Logs, id)
	if err != nil {
		return key, err
	}
	if _, err := m.run("key", "create", "--root", "--account", id, "--file", dir+"/root-key", data); err != nil {
		return key, err
	}
	return readRootKey(dir)
}

// RootKey makes the first access key, and returns its id and secret.
func (m *Machines) RootKey() (key [2]string, err error) {
	if _, err := m.run("key", "create", "--root", "--data", m.Data(m.Names[0])); err != nil {
		return key, err
	}
	return readRootKey(m.Data(m.Names[0]))
}

// PIDs returns the ids of all processes.
func (m *Machines) PIDs() []int {
	var all []int
	for _, name := range m.Names {
		all = append(all, m.running[name].PID)
	}
	return all
}

// Stop kills the processes that still run, and waits for them.
func (m *Machines) Stop() {
	for _, stopped := range m.running {
		_ = stopped.End(syscall.SIGKILL) // which returns no error
	}
}

// Panics returns an error if a machine has logged a panic.
func (m *Machines) Panics() error { return panics.CheckFolder(m.options.Logs) }
