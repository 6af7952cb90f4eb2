package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/cmd/chasqui/hostsetup"
	"chasqui/frontend/encryption"
	"chasqui/frontend/services/topics"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/identity"
	"chasqui/node/localcluster"
	"chasqui/node/secure"
)

// survey has all that "chasqui check" has learnt of a cluster. The checks are pure functions of it.
type survey struct {
	*Report
	flags *CheckCommand
	hosts []surveyedHost
	// plainCluster is true if the hosts talk without TLS.
	plainCluster bool
	// rootKeyHere and copyHere say whether the cluster's data folder on this machine has the first access key, and the
	// file of --keyring-copy.
	rootKeyHere, copyHere bool
	// keyringCopy is empty without --keyring-copy.
	keyringCopy testedCopy
	// rootPrograms are the programs that use a root key, and unguarded the queues without a dead-letter queue.
	rootPrograms, unguarded listing
	// backups is the inspection of --backups, or nil without the flag.
	backups *inspectedBackups
}

// listing is a list that may be incomplete, for the reason err.
type listing struct {
	names []string
	err   error
}

type surveyedHost struct {
	id, role, address string
	isFrontend        bool
	bootID            string // "" if it is unknown
	// Setup is empty if err is set. The host has read its clock between asked and answered.
	hostsetup.Setup
	err             error
	asked, answered time.Time
	// keyIsCopied says that --keyring-copy has the key with which a frontend encrypts, unless keyErr is set.
	keyIsCopied bool
	keyErr      error
}

// survey asks the cluster. An error of a single question becomes a part of the result.
func (c *CheckCommand) survey(g *cli.Global) (*survey, error) {
	keyring, err := c.readCopy(g)
	if err != nil {
		return nil, fmt.Errorf("--keyring-copy: %w", err)
	}
	report, err := (&Command{ClusterFlags: c.ClusterFlags, Timeout: c.Timeout, hostsOnly: true}).collect(g)
	if err != nil {
		return nil, err
	}
	s := &survey{Report: report, flags: c}
	if report.status == nil {
		cause, _ := s.finding(health.Code.Unhealthy)
		return nil, cli.Unavailable("nothing was checked: %s", cause.Text)
	}
	if err := s.readFolder(g); err != nil {
		return nil, err
	}
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return nil, err
	}
	defer admin.Close()
	_, secured := admin.Host.Network.(*secure.Network)
	s.plainCluster, s.hosts = !secured, report.hostsToSurvey()
	ask := func(question func(context.Context)) {
		ctx, cancel := context.WithTimeout(admin.Host.Tasks.Context(), c.Timeout)
		defer cancel()
		question(ctx)
	}
	ask(func(ctx context.Context) {
		admin.Host.Tasks.Each("ask-host", len(s.hosts), func(i int) { s.hosts[i].ask(ctx, admin, keyring) })
	})
	ask(func(ctx context.Context) { s.keyringCopy = s.askAboutKeyring(ctx, admin.Client, keyring) })
	ask(func(ctx context.Context) { s.rootPrograms = s.askPrograms(ctx, admin) })
	ask(func(ctx context.Context) {
		s.unguarded = unguardedQueues(func(use func(*catalog.Queue)) error {
			return access.EachRecord(ctx, admin.Client, use)
		})
	})
	if c.Backups != "" {
		s.backups = c.inspectBackups(g, admin)
	}
	return s, nil
}

// readCopy returns the keyring of --keyring-copy, or nil without the flag.
func (c *CheckCommand) readCopy(g *cli.Global) (*encryption.Keyring, error) {
	switch {
	case c.KeyringCopy == "":
		return nil, nil
	case c.Passphrase != "":
		return accounts.ReadExportedKeyring(g, c.KeyringCopy, c.Passphrase)
	}
	text, err := cli.ReadText(g, c.KeyringCopy)
	if err != nil {
		return nil, err
	}
	keyring, err := encryption.Parse(string(text))
	if err != nil {
		return nil, fmt.Errorf("%w; a file from chasqui keyring export needs its --passphrase", err)
	}
	return keyring, nil
}

// readFolder looks into the data folder by which the command has found the cluster. With "dev" and "up" that folder
// belongs to no host.
func (s *survey) readFolder(g *cli.Global) error {
	if len(s.flags.Metadata) > 0 {
		return nil
	}
	disk, err := cli.ReadFolder(g, s.flags.Data)
	if err != nil {
		return err
	}
	names, err := disk.List(".")
	s.rootKeyHere, s.copyHere = slices.Contains(names, identity.RootKeyName), isBelow(s.flags.KeyringCopy, s.flags.Data)
	return err
}

// isBelow reports whether the absolute path of a file leads into a folder, also by links. A pipe is in no folder.
func isBelow(file, folder string) bool {
	return strings.HasPrefix(cli.FollowLinks(file), cli.FollowLinks(kong.ExpandPath(folder))+string(filepath.Separator))
}

// hostsToSurvey returns all hosts, also those that "chasqui status" knows only by their heartbeats.
func (r *Report) hostsToSurvey() (hosts []surveyedHost) {
	for _, line := range r.Hosts {
		h := surveyedHost{id: line.ID, role: line.Role, address: line.RPC, bootID: line.bootID}
		// The metadata hosts forget a silent frontend, which must not make its settings look examined.
		h.isFrontend = line.Role == localcluster.Frontend || (line.Role == localcluster.AllRoles && !line.Answers)
		for i := range r.status.Edge {
			if e := &r.status.Edge[i]; e.ID == h.id {
				h.address, h.isFrontend = cmp.Or(h.address, e.Control), h.isFrontend || e.Role == metadata.RoleFrontend
			}
		}
		h.id = cmp.Or(h.id, h.address)
		hosts = append(hosts, h)
	}
	return hosts
}

// clockSamples is how often a host is asked. The quickest answer bounds its clock best.
const clockSamples = 3

func (h *surveyedHost) ask(ctx context.Context, admin *access.Admin, keyring *encryption.Keyring) {
	if keyring != nil && h.isFrontend {
		h.keyIsCopied, h.keyErr = keyring.HasFirstKeyOf(ctx, admin.RPC, h.address)
	}
	for i := range clockSamples {
		asked := admin.Host.Clock.Now()
		setup, err := hostsetup.Ask(ctx, admin.RPC, h.address)
		answered := admin.Host.Clock.Now()
		switch {
		case err != nil:
		case setup.ID != h.id:
			err = errors.New("a different host responds at this address")
		case h.isFrontend && setup.Endpoint == "":
			err = errors.New("the frontend is starting")
		case i == 0 || answered.Sub(asked) < h.answered.Sub(h.asked):
			h.Setup, h.asked, h.answered = setup, asked, answered
		}
		if err != nil {
			h.Setup, h.err = hostsetup.Setup{}, err
			return
		}
	}
}

// askPrograms finds the programs that have used a valid root key of any account.
func (s *survey) askPrograms(ctx context.Context, admin *access.Admin) (found listing) {
	identities, err := metadata.Identities(ctx, admin.Client)
	if err != nil {
		return listing{err: err}
	}
	isRoot := map[string]bool{}
	for _, i := range identities {
		isRoot[i.Key] = i.Key != "" && i.User == "" && !i.Disabled && (i.ExpiresMs == 0 || i.ExpiresMs > s.now.UnixMilli())
	}
	var programs []backend.Consumer
	programs, found.err = admin.Programs(ctx)
	for i := range programs {
		if p := &programs[i]; isRoot[p.Key] && p.Source == nil {
			found.names = append(found.names, p.Key+" from "+cmp.Or(p.Address, "an unknown address"))
		}
	}
	return found
}

// unguardedQueues finds the queues whose failed messages have nowhere to go. Dead-letter queues, logs and queues that
// deliver at most once need no dead-letter queue.
func unguardedQueues(eachRecord func(use func(*catalog.Queue)) error) (found listing) {
	targetOf, isTarget := map[queue.Target]queue.Target{}, map[queue.Target]bool{}
	exempt := map[queue.Target]bool{}
	err := eachRecord(func(record *catalog.Queue) {
		if catalog.BelongsToTopic(record.Name) {
			isTarget[topics.DeadLetterQueue(record)] = true
			return
		}
		name, target := queue.Target{Account: record.Account, Name: record.Name}, partitions.RedriveOf(record).Target
		targetOf[name], isTarget[target] = target, true
		exempt[name] = record.IsLog() || record.Attributes.Delivery == catalog.DeliverAtMostOnce
	})
	if err != nil {
		return listing{err: err} // any queue may be the target of an unread record
	}
	for name, target := range targetOf {
		if _, exists := targetOf[target]; !exists && !isTarget[name] && !exempt[name] {
			found.names = append(found.names, name.Account+"/"+name.Name)
		}
	}
	slices.Sort(found.names)
	return found
}
