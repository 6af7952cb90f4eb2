package server

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/msgpack"
)

// This file keeps the logouts from the web console on this host's disk (see metadata.LogoutStore). The file is:
//
//	bytes 0 to 3  the CRC-32 of the rest, big-endian
//	the rest      metadata.AllLogins, as msgpack
const (
	logoutsName     = "logouts"
	logoutsBytesMax = 1 << 20
)

// storedLogouts has the logouts that frontends have reported. It is safe for concurrent use.
type storedLogouts struct {
	metadata.Logouts
	// turn has room for the one request that writes the file. It guards written.
	turn    chan struct{}
	written metadata.AllLogins
}

// load adds the logouts in the file, if there is one.
func (l *storedLogouts) load(disk node.Disk) error {
	content, err := identity.ReadFile(disk, logoutsName, logoutsBytesMax)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case len(content) < crc32.Size || binary.BigEndian.Uint32(content) != crc32.ChecksumIEEE(content[crc32.Size:]):
		return fmt.Errorf("the file %q is damaged", logoutsName)
	}
	var stored metadata.AllLogins
	if err := msgpack.Decode(content[crc32.Size:], &stored); err != nil {
		return err
	}
	l.Add(stored...)
	l.written = stored
	return nil
}

// store returns when all logouts that were added before the call are durable.
func (l *storedLogouts) store(ctx context.Context, disk node.Disk) error {
	select {
	case l.turn <- struct{}{}:
		defer func() { <-l.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	all := l.All()
	if slices.Equal(all, l.written) {
		return nil
	}
	payload := msgpack.Encode(&all)
	checksum := binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(payload))
	if err := identity.WriteFile(disk, logoutsName, append(checksum, payload...)); err != nil {
		return fmt.Errorf("write the file %q: %w", logoutsName, err)
	}
	l.written = all
	return nil
}

// handleLogouts serves metadata.MethodLogouts. A host whose disk is full still responds, because the frontend needs
// the logouts that it has.
func (s *Server) handleLogouts(ctx context.Context, known *metadata.AllLogins) (*metadata.AllLogins, error) {
	s.logouts.Add(*known...)
	s.storeLogouts(ctx)
	return new(s.logouts.All()), nil
}

// storeLogouts writes the file if it lacks some logouts. After a failure they stay in memory until the next call.
func (s *Server) storeLogouts(ctx context.Context) {
	if err := s.logouts.store(ctx, s.host.Disk); err != nil {
		s.host.Log.Warn("cannot store console logouts, so this host may forget them at a restart", "error", err)
	}
}
