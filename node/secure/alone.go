package secure

import (
	"fmt"
	"slices"

	"chasqui/node/identity"
)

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
