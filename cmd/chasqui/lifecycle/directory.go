package lifecycle

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"chasqui/cmd/chasqui/datadir"
	"chasqui/node"
	"chasqui/node/exitcause"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// knownFile has the keys that a host has learned from its cluster.
const knownFile = identity.KeyName + identity.KnownSuffix

// Directory is what a data directory says about its host. The zero value is an empty directory.
type Directory struct {
	// Owner is the host that has claimed the directory. It is zero if there is none, or if its file is damaged.
	Owner identity.Identity
	// Keys are the host's own key, and those of the hosts that it knows.
	secure.Keys
	HasJournal, HasKeyring bool
	// Rejoined says that the directory was made to replace a lost one.
	Rejoined bool
	// Grown says that the machine began alone, and has since seen three hosts vote on the catalog.
	Grown bool
	// Outdated says that the directory has turned out to be a copy from before its cluster grew.
	Outdated bool
	// HasAdoption says that the adoption of a directory of "chasqui dev" has begun, and has not finished.
	HasAdoption bool
}

// Read returns what the data directory of a host holds. It changes no file.
//
// A damaged identity is no error here. The claim of the directory reports it, and the advice for that needs a plan.
func Read(host node.Host) (Directory, error) {
	names, err := host.Disk.List(".")
	if err != nil {
		return Directory{}, err
	}
	d := Directory{
		HasJournal: slices.Contains(names, datadir.Journal),
		HasKeyring: slices.Contains(names, identity.KeyringName),
		Rejoined:   slices.Contains(names, datadir.RejoinFile),
		Grown:      slices.Contains(names, datadir.GrownFile),
		Outdated:   slices.Contains(names, datadir.OutdatedFile),
	}
	d.HasAdoption = slices.Contains(names, datadir.AdoptingDir)
	d.Owner, err = identity.Owner(host.Disk)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, identity.ErrCorrupt) {
		return Directory{}, err
	}
	d.Keys, err = secure.ReadKeys(host)
	if len(d.Founders) == 0 {
		d.Founders = soleFounder(host.Disk, d.Owner, d.Fingerprint)
	}
	var unreadable *secure.PeersError
	switch {
	case !errors.As(err, &unreadable):
		return d, err
	case len(d.Founders) == 1 && unreadable.Name == knownFile:
		return d, fmt.Errorf("%w. If the file is damaged, copy %s from a machine that has joined this one. "+
			"If no machine has joined, delete the file: this host recreates it%s",
			unreadable.Cause, knownFile, exitcause.FileTag(knownFile))
	case len(d.Founders) == 1:
		return d, fmt.Errorf("%w. If the file is damaged, delete it: this host recreates it", unreadable.Cause)
	}
	return d, err
}

// soleFounder returns the pin of a machine that began alone and has lost its file of founders, or nil. The file for
// the commands on this machine says the same.
func soleFounder(disk node.Disk, owner identity.Identity, fingerprint string) []secure.Pin {
	file, err := localcluster.Load(disk)
	if err != nil || len(file.Metadata) != 1 || len(file.Of(localcluster.AllRoles)) != 1 {
		return nil
	}
	peer := rpc.Peer{Role: secure.FounderRoles, ID: owner.ID}
	return []secure.Pin{{Peer: peer, Address: file.Metadata[0], Fingerprint: fingerprint}}
}

// pins returns the keys that the host accepts.
func (d *Directory) pins() []secure.Pin {
	return slices.DeleteFunc(slices.Concat(d.Founders, d.Known.Pins), d.isRevoked)
}

func (d *Directory) isRevoked(p secure.Pin) bool {
	return slices.Contains(d.Known.Revoked, p.Fingerprint)
}

// self returns the identity for which the cluster has accepted the host's key. It may have been revoked since.
func (d *Directory) self() (pin secure.Pin, ok bool) {
	for _, p := range slices.Concat(d.Founders, d.Known.Pins) {
		if d.Fingerprint != "" && p.Fingerprint == d.Fingerprint {
			return p, true
		}
	}
	return secure.Pin{}, false
}

// peers returns the accepted keys of the hosts that have another ID. Operators are no hosts.
func (d *Directory) peers(id string) []secure.Pin {
	return slices.DeleteFunc(d.pins(), func(p secure.Pin) bool { return p.ID == id || p.Address == secure.NoAddress })
}

// hasOnlyKeys reports whether the directory has no data, as after the command that sets damaged data aside.
func (d *Directory) hasOnlyKeys() bool { return d.Owner.ID == "" && !d.HasJournal }

// knowsCluster reports whether the directory has the keys of a cluster that is founded.
func (d *Directory) knowsCluster() bool {
	return len(d.Known.Pins) > 0 || len(d.Founders) > 0 && !d.Unconfirmed
}

// HasSeen reports whether a key is one that the host accepts or has accepted.
func (d *Directory) HasSeen(fingerprint string) bool {
	has := func(p secure.Pin) bool { return p.Fingerprint == fingerprint }
	return slices.ContainsFunc(d.pins(), has) || slices.Contains(d.Known.Revoked, fingerprint)
}
