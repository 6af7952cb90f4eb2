package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/identity"
)

// rejoinName is a file in the data folder of a host that replaces one whose data is lost. It is there before anything
// else but the folder's identity, and stays for ever: every raft group of which such a folder holds nothing is one of
// which the host has forgotten something. Its content is when it was made, in ms since 1970, as decimal digits. It is
// later than that of the folder that it replaces, also if the clock was put back in between.
const rejoinName = "rejoin"

// rejoinBytesMax bounds the file: the digits of a 64-bit number and a line end.
const rejoinBytesMax = 20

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
	if reason != "" {
		return 0, fmt.Errorf("%w: %s", node.ErrDamaged, reason)
	}
	ms, err = readRejoin(p.host.Disk)
	if err == nil || !errors.Is(err, fs.ErrNotExist) {
		return ms, err
	}
	names, err := p.host.Disk.List(".")
	if err != nil {
		return 0, fmt.Errorf("list the data folder: %w", err)
	}
	if slices.Contains(names, snapshotsDir) && !slices.Contains(names, journalDir) {
		return 0, fmt.Errorf("%w: the data folder holds %q but no %q, in which this host's promises were",
			node.ErrDamaged, snapshotsDir, journalDir)
	}
	if !f.Rejoin {
		return 0, nil
	}
	for _, name := range []string{journalDir, snapshotsDir} {
		if slices.Contains(names, name) {
			return 0, cli.Misconfigured("%w, and the data folder holds %q: start without --rejoin. Only if it is damaged, or "+
				"the host was refused with it, move the folder away, but for its keys", errHasData, name)
		}
	}
	return writeRejoin(p.host, latest())
}

// acceptLoss makes the data folder another one in the eyes of the cluster, if --accept-loss names it. The other hosts
// then take it for what is left of this host, and the same flag has no effect on it any more.
func (f *replicaFlags) acceptLoss(p *process, latest func() int64) error {
	number, err := p.folder.Number()
	if err != nil || f.AcceptLoss != fmt.Sprintf("%016x", number) {
		return err
	}
	p.host.Log.Warn("continuing with a data folder that lacks what this host had acknowledged",
		"incarnation", f.AcceptLoss)
	if _, err := writeRejoin(p.host, latest()); err != nil {
		return err
	}
	return p.folder.Renew()
}

// askForLatest bounds the search for a metadata host that knows which folder a new one replaces.
const askForLatest = 5 * time.Second

// latestFolder asks the metadata hosts, or the managers of the host's cell, for the number of a backend host's
// registered folder. It is 0 if there is none, or if nobody answers within askForLatest. The new folder's number then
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
				if b := &status.Backends[i]; b.Host.ID == id && b.Standing == metadata.StandingAccepted {
					return b.Host.RejoinMs
				}
			}
			return 0
		}
		if node.Wait(ctx, p.host.Clock, askForLatest/10) != nil {
			p.host.Log.Warn("no metadata host says which data folder this one replaces; the clock must not have been put back "+
				"since that was made", "error", err)
			return 0
		}
	}
}

// writeRejoin notes durably that the data folder replaces another one from now on, whose number was latest.
func writeRejoin(host node.Host, latest int64) (ms int64, err error) {
	ms = max(host.Clock.Now().UnixMilli(), latest+1)
	if err := identity.WriteFile(host.Disk, rejoinName, fmt.Appendf(nil, "%d\n", ms)); err != nil {
		return 0, fmt.Errorf("write %s: %w", rejoinName, err)
	}
	return ms, nil
}

// readRejoin returns the number in the file; fs.ErrNotExist if there is none.
func readRejoin(disk node.Disk) (ms int64, err error) {
	file, err := disk.Open(rejoinName)
	if err != nil {
		return 0, fmt.Errorf("open %s: %w", rejoinName, err)
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	content := make([]byte, rejoinBytesMax)
	n, err := file.ReadAt(content, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, fmt.Errorf("read %s: %w", rejoinName, err)
	}
	ms, err = strconv.ParseInt(strings.TrimSpace(string(content[:n])), 10, 64)
	if err != nil || ms <= 0 {
		return 0, fmt.Errorf("%w: the file %s holds %q, want a time in ms", node.ErrDamaged, rejoinName, content[:n])
	}
	return ms, nil
}
