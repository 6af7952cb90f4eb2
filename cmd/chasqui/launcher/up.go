package launcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/frontend/proxyheader"
	"chasqui/node"
	"chasqui/node/localcluster"
	"chasqui/node/real/supervisor"
)

// logsDir is the folder of the processes' logs in the cluster's data folder.
const logsDir = "logs"

// Up is a cluster of child processes: chasqui up.
type Up struct {
	// Data is the path of the data folder.
	Data  string
	Shape localcluster.Shape
	// Trusted are the proxies from which the balancers expect a header of the PROXY protocol.
	Trusted proxyheader.Trusted
	// PlainCluster turns off TLS between the processes, and NoRestart the restart of a process that exits.
	PlainCluster, NoRestart bool
	// Args returns the flags of a process besides those that the layout of the cluster decides.
	Args func(file *localcluster.File, p localcluster.Process) []string
	// Ready is called once, when the cluster answers clients. An error stops the cluster.
	Ready func(ctx context.Context, host node.Host, file *localcluster.File) error
}

// Run runs the cluster until ctx ends, or until no process of a role is left.
func (u *Up) Run(ctx context.Context, g *cli.Global) (err error) {
	host, err := cli.OpenHost(g, "up", u.Data)
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	folder, err := datadir.Claim(host, datadir.UpRole, "up", u.Data, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, folder.Close()) }()
	file, err := u.plan(host)
	if err != nil {
		return err
	}
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	keeper := &fileKeeper{host: host, screen: g.Stderr, giveUp: giveUp, file: file, ended: map[string]int{}}
	children, err := supervisor.New(host, keeper.config())
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stopAll(file, children), keeper.finish()) }()
	if err := u.startAll(g, file, children); err != nil {
		return err
	}
	if err := keeper.print(g.Stdout); err != nil {
		return err
	}
	inside := host
	if inside.Network, err = file.Network(host, host.Disk); err != nil {
		return err
	}
	if awaitSlots(ctx, inside, file) &&
		AwaitEndpoint(ctx, host, u.Shape.Listen, u.Shape.TLS, u.Trusted, filepath.Join(u.Data, logsDir)) {
		if err := u.Ready(ctx, host, file); err != nil {
			return err
		}
	}
	<-ctx.Done()
	host.Log.Info("stopping the cluster")
	if code, ok := errors.AsType[cli.Reported](context.Cause(ctx)); ok {
		return code
	}
	return nil
}

// plan lays the cluster out and makes sure that the client's address is free.
func (u *Up) plan(host node.Host) (*localcluster.File, error) {
	previous, err := loadPrevious(host, u.Data)
	if err != nil {
		return nil, err
	}
	file, err := localcluster.Plan(host, u.Shape, previous, filepath.Join(u.Data, logsDir))
	if err != nil {
		return nil, cli.Misconfigured("%w", err)
	}
	if err := cli.TryListen(host, u.Shape.Listen, "--listen"); err != nil {
		return nil, err
	}
	if admin := file.Of(localcluster.Frontend)[0].Admin; admin != "" {
		if err := cli.TryListen(host, admin, "--admin"); err != nil {
			return nil, err
		}
	}
	if _, err := datadir.ProvideKeyring(host, previous, u.Data); err != nil {
		return nil, err
	}
	file.Keyring = true
	if !u.PlainCluster {
		if err := file.Secure(host); err != nil {
			return nil, err
		}
	}
	if err := host.Disk.MakeDir(logsDir); err != nil {
		return nil, fmt.Errorf("create the log directory: %w", err)
	}
	file.SupervisorPID = os.Getpid()
	err = file.Save(host.Disk)
	if previous != nil && errors.Is(err, node.ErrDiskFull) {
		host.Log.Warn("cluster.json is out of date: the cluster starts anyway, so that it can free disk space", "error", err)
		err = nil
	}
	return file, err
}

func (u *Up) startAll(g *cli.Global, file *localcluster.File, children *supervisor.Supervisor) error {
	executable, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the chasqui binary: %w", err)
	}
	common := []string{"--log-level=" + g.LogLevel.String(), "--log-format=" + cmp.Or(string(g.LogFormat),
		string(node.LogText))}
	if g.Config != "" {
		common = append(common, "--config="+g.Config)
	}
	common = append(common, "--pprof=") // one address is not enough for all: each has profiles at its --admin
	for _, p := range append([]localcluster.Process(nil), file.Processes...) {
		args := slices.Concat(common, file.Args(p, u.Data), u.Args(file, p))
		child := supervisor.Child{Name: p.ID, Path: executable, Args: args, LogFile: p.Log, NoRestart: u.NoRestart}
		if !u.NoRestart { // the others go on in an experiment
			child.Final = []int{cli.ExitDamaged, cli.ExitMisconfigured}
		}
		if err := children.Start(child); err != nil {
			return err
		}
	}
	return nil
}

// stopAll stops the frontends first: the other processes still bring their last answers to clients.
func stopAll(file *localcluster.File, children *supervisor.Supervisor) error {
	var errs []error
	for _, child := range children.Statuses() {
		if file.Find(child.Name).Role == localcluster.Frontend {
			errs = append(errs, children.StopChild(child.Name))
		}
	}
	return errors.Join(append(errs, children.Stop())...)
}
