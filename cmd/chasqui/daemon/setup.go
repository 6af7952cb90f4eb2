package daemon

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/hostsetup"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/wal"
)

// setupSources are the parts of a process that "chasqui check" asks about. Roles add theirs while the process answers.
type setupSources struct {
	openFilesMax int // before roles share them
	journal      atomic.Pointer[wal.Journal]
	frontend     atomic.Pointer[hostsetup.Frontend]
}

// describeSetup answers hostsetup.Method.
func (p *process) describeSetup() (*hostsetup.Setup, error) {
	s := &hostsetup.Setup{ID: p.host.Name, Now: p.host.Clock.Now(), Scraped: p.admin.Scraped(),
		OpenFilesMax: p.setup.openFilesMax}
	if journal := p.setup.journal.Load(); journal != nil {
		stats := journal.Stats()
		s.MeanSync = stats.SyncTime / time.Duration(max(1, stats.Syncs))
	}
	if frontend := p.setup.frontend.Load(); frontend != nil {
		s.Frontend = *frontend
	}
	if p.folder != nil {
		names, err := p.host.Disk.List(".")
		if err != nil {
			return nil, fmt.Errorf("list the data directory: %w", err)
		}
		s.RootKeyFile = slices.Contains(names, identity.RootKeyName)
	}
	return s, nil
}

func (c *FrontendCommand) describeSetup(hasKeyring bool) *hostsetup.Frontend {
	f := &hostsetup.Frontend{Endpoint: c.Endpoint, NeedsKey: c.Auth == "on", BehindHTTPProxy: c.BehindHTTPProxy,
		HasKeyring: hasKeyring, Console: c.consoleTransport}
	for _, address := range c.Listen {
		if !strings.HasPrefix(address, node.LocalPrefix) && (f.Plain == "" || !cli.IsLoopback(address)) {
			f.Plain = address
		}
	}
	return f
}
