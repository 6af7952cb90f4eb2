package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/identity"
)

// errHasData refuses --rejoin. explainDamage adds the command that empties the folder.
var errHasData = errors.New("--rejoin is for a host that lost its data")

// rejoins returns when the data folder was made to replace a lost one, 0 if it was not. With --rejoin an empty folder
// becomes such a one. A folder whose journal was taken away is refused, and so is one that is out of date unless its
// loss is accepted. It must be called before the journal is opened, and may change the folder's incarnation. latest
// returns the number of the host's folder that the cluster knows, 0 if there is none.
func (f *replicaFlags) rejoins(p *process, latest func() int64) (ms int64, err error) {
	if err := f.acceptLoss(p, latest); err != nil {
		return 0, err
	}
	reason, err := p.folder.Retired()
	if err != nil {
		return 0, err
	}
	onlyCopy, err := identity.IsOnlyCopy(p.host.Disk)
	if err != nil {
		return 0, fmt.Errorf("list the data directory: %w", err)
	}
	if onlyCopy {
		return 0, onlyCopyError(cmp.Or(reason, "the other hosts have lost writes that this host has"))
	}
	if reason != "" {
		return 0, fmt.Errorf("%w: %s", node.ErrDamaged, reason)
	}
	ms, err = datadir.ReadRejoin(p.host.Disk)
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return ms, err
	}
	names, err := p.host.Disk.List(".")
	if err != nil {
		return 0, fmt.Errorf("list the data directory: %w", err)
	}
	if slices.Contains(names, datadir.Snapshots) && !slices.Contains(names, datadir.Journal) {
		return 0, fmt.Errorf("%w: the data directory contains %q but no %q, "+
			"which held this host's votes and acknowledged writes",
			node.ErrDamaged, datadir.Snapshots, datadir.Journal)
	}
	if !f.Rejoin {
		return 0, nil
	}
	for _, name := range []string{datadir.Journal, datadir.Snapshots} {
		if slices.Contains(names, name) {
			return 0, cli.Misconfigured("%w, but the data directory contains %q: start without --rejoin. Only if the "+
				"directory is damaged, or the cluster has refused it, move away everything in it except the keys", errHasData, name)
		}
	}
	return datadir.WriteRejoin(p.host, latest())
}

// acceptLoss makes the data folder another one in the eyes of the cluster, if --accept-loss names it. The other hosts
// then take it for what is left of this host, and the same flag has no effect on it any more.
func (f *replicaFlags) acceptLoss(p *process, latest func() int64) error {
	number, err := p.folder.Number()
	if err != nil || f.AcceptLoss != fmt.Sprintf("%016x", number) {
		return err
	}
	p.host.Log.Warn("continuing with a data directory that lacks writes which this host had acknowledged",
		"incarnation", f.AcceptLoss)
	if _, err := datadir.WriteRejoin(p.host, latest()); err != nil {
		return err
	}
	return p.folder.Renew()
}

// askForLatest bounds the search for a metadata host that knows which folder a new one replaces.
const askForLatest = 5 * time.Second

// latestFolder asks the metadata hosts, or the managers of the host's cell, for the number of a backend host's
// registered folder. It is 0 if there is none, or if no host answers within askForLatest. The new folder's number then
// comes from the clock alone.
func (p *process) latestFolder(id string, managers metadata.Hosts) int64 {
	if len(managers()) == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), askForLatest)
	defer cancel()
	client := metadata.NewClient(p.host, p.client, managers)
	for {
		status, err := client.Status(ctx)
		if err == nil {
			for i := range status.Backends {
				// that is the registered one
				if b := &status.Backends[i]; b.Host.ID == id && b.Registration == metadata.RegistrationAccepted {
					return b.Host.RejoinMs
				}
			}
			return 0
		}
		if node.Wait(ctx, p.host.Clock, askForLatest/10) != nil {
			p.host.Log.Warn("no metadata host could report which data directory this one replaces; "+
				"the clock must not have been set back since the old directory was created", "error", err)
			return 0
		}
	}
}
