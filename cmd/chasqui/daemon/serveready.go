package daemon

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/cmd/chasqui/lifecycle"
	"chasqui/node"
	"chasqui/node/health"
)

// How a machine of "chasqui serve" reports its health, and announces that it is ready.

// judge reports whether all roles are well, and what each says. If some are not, only they say why.
func (m *allRoles) judge(ask func(r *role) (bool, string)) (well bool, detail string) {
	p := m.process
	roles := p.running()[1:] // the first one speaks for all, and asks here
	if len(roles) == 0 {
		if m.plan.State == lifecycle.Founding && !m.founding.Done() {
			waits := "bootstrapping the cluster, waiting for " + cmp.Or(m.founding.WaitingFor(), "the other hosts")
			p.host.Problems.Note(health.Founding, "", waits)
			return false, waits
		}
		return false, "starting"
	}
	var details, reasons []string
	for _, r := range roles {
		able, says := ask(r)
		details = append(details, r.name+": "+says)
		if !able {
			reasons = append(reasons, r.name+": "+says)
		}
	}
	if !slices.ContainsFunc(roles, func(r *role) bool { return r.name == m.lastRole() }) {
		return false, strings.Join(append(details, "the other roles are starting"), "; ")
	}
	if len(reasons) > 0 {
		return false, strings.Join(reasons, "; ")
	}
	return true, strings.Join(details, "; ")
}

// lastRole returns the role that starts last.
func (m *allRoles) lastRole() string {
	if m.Tiebreaker {
		return backendHost
	}
	return balancerHost
}

// readyPause is the time between two checks whether all roles are well. It adds to the time of a start.
const readyPause = 50 * time.Millisecond

// tell says how to use the cluster as soon as it works. Commands on this machine then find it by themselves.
func (m *allRoles) tell(ctx context.Context) error {
	p := m.process
	for {
		if well, _ := m.judge(func(r *role) (bool, string) { return r.health(ctx) }); well {
			break
		}
		if err := node.Wait(ctx, p.host.Clock, readyPause); err != nil {
			return err
		}
	}
	if err := m.awaitCell(ctx); err != nil {
		return err
	}
	if err := m.declaration.awaitEnd(ctx); err != nil {
		return err
	}
	local := m.localContext(m.endpoint(), m.authority, p.admin.Address(), m.Data)
	local.Shortcut = m.shortcut(m.clientsAt)
	local.ServiceURL = m.serviceURL()
	saved, err := saveContext(p.host, m.global, local)
	if err != nil {
		p.host.Log.Info("commands on this machine need --data to find the cluster", "error", err)
	}
	if m.Tiebreaker {
		_, err := fmt.Fprint(m.global.Stdout, "chasqui is ready as a tiebreaker. Clients use the other machines\n",
			saved.note)
		return err
	}
	next, where := "", " on one of the first three hosts"
	if m.plan.State.HasNoPeers() {
		where = ""
	}
	if m.plan.State == lifecycle.FoundingAlone {
		next = m.describeNewAlone()
	}
	if command := m.firstKeyCommand(ctx); command != "" {
		next += "Create the first access key" + where + ": " + os.Args[0] + " " + command + " --data " +
			cli.Quote(m.Data) + "\n"
	}
	// the link of that command logs a user in, so it must not be in the log of a service
	if admin := p.admin.Address(); admin != "" && m.emulation != nil && m.Auth == "off" {
		next += "Web console: " + consoleURL(admin, p.admin.HasTLS()) + "\n"
	} else if admin != "" {
		next += "Web console: " + os.Args[0] + " console --keyring " +
			cli.Quote(filepath.Join(m.Data, keyringFile)) +
			" --admin " + cli.LocalAddress(admin) + "\n"
	}
	_, err = fmt.Fprintf(m.global.Stdout, "chasqui is ready at %s\n%s%s", m.endpoint(), saved.note, next)
	return err
}

// checkReachableQueues returns an error if all queues are in other accounts than the one that --compat serves without
// authentication. Clients would take the server for empty, while their messages expire. It must run before the frontend
// starts, which would create queues in the new account.
func (m *allRoles) checkReachableQueues(ctx context.Context) error {
	if m.emulation == nil || m.Auth != "off" || m.plan.State.Founds() {
		return nil
	}
	log := m.process.host.Log
	others, isUsed, err := accounts.OthersWithQueues(ctx, m.global, m.Data, m.Account)
	if err != nil && ctx.Err() == nil {
		log.Warn("cannot tell whether other accounts have queues", "error", err)
	}
	for _, account := range others {
		problem := fmt.Sprintf("clients cannot reach the queues and messages of account %s, because --compat serves "+
			"only account %s. To reach them, start with --account %[1]s (CHASQUI_ACCOUNT)", account, m.Account)
		if !isUsed {
			return cli.Misconfigured("%s. To change the account, delete these queues first, or use an empty data "+
				"directory", problem)
		}
		log.Warn(problem) // both accounts have been used, so no choice would reach all queues
	}
	return nil
}

// firstKeyCommand returns the arguments of the command for the first access key, or "" if none is needed. A single
// machine may have run without authentication before, and have its queues in any account.
func (m *allRoles) firstKeyCommand(ctx context.Context) string {
	switch {
	case m.Auth != "on":
		return ""
	case m.plan.State == lifecycle.Founding && m.declaration != nil:
		return accounts.RootKeyCommand(m.Account) // which has the declared queues
	case m.plan.State == lifecycle.Founding:
		return "key create --root"
	case !m.plan.State.HasNoPeers():
		return ""
	}
	command, err := accounts.FirstKeyCommand(ctx, m.global, m.Data, m.Account)
	if err != nil && ctx.Err() == nil {
		m.process.host.Log.Warn("cannot tell whether the cluster has an access key", "error", err)
	}
	return command
}

// describeNewAlone returns what the operator of a new single machine must know.
func (m *allRoles) describeNewAlone() string {
	return "This is a new cluster with one copy of its data. Its backups need a passphrase to survive the loss of " +
		"this machine: " + os.Args[0] + " keyring set-passphrase " + cli.Quote(filepath.Join(m.Data, keyringFile)) +
		" --passphrase FILE\n"
}
