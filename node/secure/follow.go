package secure

import (
	"bytes"
	"context"
	"errors"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/identity"
)

const (
	// followInterval is the polling interval for a file of pins.
	followInterval = 30 * time.Second
	// settleTime is how long the file must stay unchanged before it is used: a half-written file would lock hosts out.
	settleTime = time.Second
)

var errChanging = errors.New("the file is being changed")

// FollowFile periodically reloads the pins from a file, until ctx is done. While the file is unusable, the previous
// pins stay in effect and the host reports a problem.
func (n *Network) FollowFile(ctx context.Context, disk node.Disk, name string) {
	for node.Wait(ctx, n.host.Clock, followInterval) == nil {
		pins, err := n.readSettled(ctx, disk, name)
		switch {
		case err == nil:
			n.host.Problems.Clear(health.PinsUnreadable, name)
			n.SetPins(pins)
		case !errors.Is(err, errChanging) && ctx.Err() == nil:
			n.host.Problems.Set(health.PinsUnreadable, name, err.Error())
		}
	}
}

// readSettled reads the pins if the file does not change meanwhile.
func (n *Network) readSettled(ctx context.Context, disk node.Disk, name string) ([]Pin, error) {
	before, err := identity.ReadFile(disk, name, pinsBytesMax)
	if err != nil {
		return nil, err
	}
	if err := node.Wait(ctx, n.host.Clock, settleTime); err != nil {
		return nil, err
	}
	content, err := identity.ReadFile(disk, name, pinsBytesMax)
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(before, content) {
		return nil, errChanging
	}
	return ParsePins(content)
}
