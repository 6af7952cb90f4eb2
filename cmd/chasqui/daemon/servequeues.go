package daemon

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/metadata"
	"chasqui/node"
)

// How a machine of "chasqui serve" creates its declared queues. Each machine does so at each start, through its own
// frontend. The machines need not agree on who does it, because every step is idempotent.

const (
	// readyDelayMax bounds how long declared queues delay the readiness of a machine. It is longer than the default of
	// --cooldown, and shorter than systemd waits for a start.
	readyDelayMax = 70 * time.Second
	// rejectionsMax is how often a declaration is tried that the service rejects. The first rejection can be caused by
	// another machine that changes the same queue at the same time.
	rejectionsMax = 3
	// declarer is who has created the declared queues, according to the audit trail.
	declarer = "declared queues"
)

// readDeclaration reads the declared queues, before the machine changes anything.
func (m *allRoles) readDeclaration(selected *kong.Context) (err error) {
	switch {
	case m.Tiebreaker: // it may have the settings of the other machines without their files
	case m.Compat:
		err = m.replaceElasticMQ(selected)
	default:
		err = m.readQueues(m.global, &m.apiFlags)
	}
	if err != nil {
		return cli.Misconfigured("%w", err)
	}
	return nil
}

// planDeclaration decides whether the readiness of the machine waits for declared queues.
func (m *allRoles) planDeclaration() {
	log := m.process.host.Log
	switch {
	case !m.declaresQueues():
	case m.Tiebreaker:
		log.Info("a tiebreaker leaves the declared queues to the other machines")
	case (m.Keyring != "" || m.hasImportedKeyring) && m.plan.State.Founds():
		log.Warn("the declared queues are not created at a first start with an existing keyring, because a backup must " +
			"be restored before any queue exists; the next start creates those that are still missing")
	default:
		m.declaration = newDeclaration()
	}
}

// declareQueues creates and changes the declared queues as soon as all roles are ready. Whatever the result is, the
// machine becomes ready afterwards, because the messages of its other queues must stay available.
func (m *allRoles) declareQueues(ctx context.Context) {
	host, d := m.process.host, m.declaration
	defer d.endFirstAttempt()
	defer d.end()
	if m.awaitsRestore(ctx) {
		host.Log.Warn("the declared queues are not created at a first start with backups in --backup-to, because a backup " +
			"must be restored before any queue exists; the next start creates those that are still missing")
		return
	}
	for !m.rolesAreReady(ctx) {
		if node.Wait(ctx, host.Clock, readyPause/5) != nil {
			return
		}
	}
	var record *declarationRecord
	if m.emulation != nil {
		record = readDeclarationRecord(host, m.Queues.file)
	}
	p := m.process
	start := m.newStart(metadata.NewClient(host, p.client, p.metadataHosts(m.metadataHosts())))
	// It acts as an operator, because a machine has no access key.
	attempt := func(ctx context.Context, g *cli.Global, file *queuefile.File) error {
		connect := func(t *http.Transport) { t.RegisterProtocol("http", m.api.OperatorTransport(declarer)) }
		return queues.Apply(ctx, g, &cli.Context{Endpoint: "http://localhost", Region: m.Region}, connect, file, start)
	}
	m.applyUntilDone(ctx, attempt, record)
	d.end()
	reportSkipped(ctx, host, m.global, start, attempt, asProblems(host))
}

// applyUntilDone repeats an attempt until it succeeds, or until the service has rejected it too often. record is nil
// without --compat.
func (m *allRoles) applyUntilDone(ctx context.Context, attempt applyFunc, record *declarationRecord) {
	host, d := m.process.host, m.declaration
	deadline := host.Clock.Now().Add(readyDelayMax)
	for rejections, shown := 0, ""; ; {
		output, err := m.applyDeclaration(ctx, attempt)
		d.endFirstAttempt()
		if ctx.Err() != nil {
			return
		}
		if output != shown {
			shown = output
			_, _ = m.global.Stdout.Write([]byte(output)) // the log has the errors too
		}
		isTemporary := cli.ExitCode(err, 0) == cli.ExitUnavailable || errors.Is(err, access.ErrDeletedRecently)
		if !isTemporary {
			rejections++
		}
		switch {
		case err == nil:
			if record != nil {
				record.update(m.emulation.declared)
			}
			return
		case rejections == rejectionsMax:
			host.Log.Error("some queues differ from their declaration; run chasqui queue apply to finish", "error", err)
			return
		case !d.hasEnded() && host.Clock.Now().After(deadline):
			host.Log.Warn("the machine is ready, but some declared queues are missing; retrying", "error", err)
			d.end()
		}
		pause := readyPause
		if isTemporary {
			pause = applyPause
		}
		if node.Wait(ctx, host.Clock, pause) != nil {
			return
		}
	}
}

// awaitsRestore reports whether the machine bootstraps a cluster although its destination has backups already.
func (m *allRoles) awaitsRestore(ctx context.Context) bool {
	if !m.plan.State.Founds() {
		return false
	}
	host := m.process.host
	found, err := m.HasRestorableBackups(ctx, m.global, host, m.Data)
	if err != nil {
		host.Log.Warn("cannot tell whether there is a backup to restore, so the declared queues are created", "error", err)
	}
	return found
}

// rolesAreReady reports whether the machine would be ready without declared queues.
func (m *allRoles) rolesAreReady(ctx context.Context) bool {
	ready, _ := m.judge(func(r *role) (bool, string) { return r.ready(ctx) })
	return ready
}

// applyDeclaration makes one attempt, and returns its report.
func (m *allRoles) applyDeclaration(ctx context.Context, attempt applyFunc) (output string, err error) {
	ctx, cancel := context.WithTimeout(ctx, applyMax)
	defer cancel()
	var report bytes.Buffer
	g := *m.global
	g.Stdout, g.Stderr = &report, &report
	err = attempt(ctx, &g, m.Queues.file)
	if err != nil && ctx.Err() != nil {
		err = cli.Unavailable("%w", err) // the next attempt continues where this one has stopped
	}
	return report.String(), err
}
