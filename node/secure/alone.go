package secure

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"chasqui/node"
	"chasqui/node/identity"
)

// ReadPeers returns the founders that the host of a data folder has confirmed, and the pins that it has learned from
// the cluster. If only the latter cannot be read, it returns the founders with the error.
func ReadPeers(disk node.Disk) (founders, known []Pin, err error) {
	if founders, err = loadFounders(disk, foundersName); errors.Is(err, fs.ErrNotExist) {
		founders, err = loadFounders(disk, foundingName)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	store := Store{Disk: disk, Name: identity.KeyName + identity.KnownSuffix}
	switch stored, err := store.Load(); {
	case errors.Is(err, fs.ErrNotExist):
		return founders, nil, nil
	case err != nil:
		return founders, nil, fmt.Errorf("%s: %w", store.Name, err)
	default:
		return founders, stored.Pins, nil
	}
}

// FoundAlone makes this host the only founder of its cluster, or gives that founder a new address. The fingerprint of
// self need not be set. After an error the network has the address too, but the disk may not.
func (n *Network) FoundAlone(self Pin) (*Founding, error) {
	self.Fingerprint = n.key
	pins := []Pin{self}
	f := &Founding{network: n, hosts: pins, confirmed: pins, over: true}
	n.SetPins(pins)
	n.mu.Lock()
	n.founding = f
	n.mu.Unlock()
	if stored, err := loadFounders(n.host.Disk, foundersName); err == nil && slices.Equal(stored, pins) {
		return f, nil
	}
	if err := identity.WriteFile(n.host.Disk, foundersName, formatFounders(pins)); err != nil {
		return f, fmt.Errorf("write the key of the founder: %w", err)
	}
	return f, nil
}

// isFormerLocked reports whether a pin has an earlier address of this host, which is the only founder. The catalog
// learns the new address with the next invitation.
func (n *Network) isFormerLocked(p Pin) bool {
	return len(n.file) == 1 && n.file[0].Fingerprint == n.key && p.Role == FounderRoles && p.Peer == n.file[0].Peer &&
		p.Address != n.file[0].Address
}
