package commands

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"chasqui/backend"
	"chasqui/backend/backup"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/encryption"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/secure"
)

type backupCommand struct {
	To string `arg:"" help:"New directory, or s3://BUCKET/PREFIX. With --keep, the destination that holds all backups." placeholder:"DIR"`

	Keep  *int           `help:"Write a dated backup inside the destination, verify it, and keep this many good backups." placeholder:"N"`
	Every *time.Duration `help:"With --keep: skip the backup if there is already one for the current period, such as 1d." placeholder:"DURATION"`

	NewSeries bool `help:"With --keep: give this cluster's backups a new ID, and leave all earlier backups in place. Use it for a cluster that was started from an old copy of its data."`

	access.FrontendFlags `embed:""`
	access.AdminCommand  `embed:""`
}

// Help is shown by chasqui backup --help.
func (*backupCommand) Help() string {
	return `Clients can use the cluster during a backup. The backup contains all queues, topics, accounts, users, roles
and access keys, and all messages that were acknowledged before it started and not deleted before it finished. Each
backup needs its own directory. A backup without a manifest.json is incomplete.

With --keep, the command deletes only this cluster's dated backups, and only after the new backup has been verified.
Incomplete backups (exit code 8) are counted separately. With --every, several machines can safely run the same command
at any interval: a backup is made only when the destination has no restorable backup for the current period.

On a tiebreaker, --every leaves the backup to the other machines, as long as one of them has used the destination within
two periods. If each machine has its own directory under the same path, each makes its own backup in every period.

During a backup, hosts keep messages in memory until they are copied, so consumers free less memory than usual. The
final summary counts topics and subscriptions as queues.

The keyring encrypts messages and secrets, and signs the backup. After "chasqui keyring set-passphrase", each backup
carries the keyring, so that the passphrase suffices for a restore. Otherwise keep a copy of the keyring elsewhere
(chasqui keyring export). A destination inside a data directory is rejected.

S3 credentials come from the same sources as for the AWS CLI. Set AWS_ENDPOINT_URL_S3 to use an S3-compatible service.
An upload fails after three attempts, or AWS_MAX_ATTEMPTS.

Below level (protocol version) 13, backups cannot carry the keyring, and "chasqui restore" starts FIFO sequence numbers
at 1.

Examples:

    chasqui backup /mnt/backups/2026-12-21 --data ./cluster
    chasqui backup /mnt/backups --keep 7 --every 1d --data ./cluster
    chasqui backup s3://backups/chasqui/2026-12-21 --metadata 10.0.0.1:9351`
}

// Validate is called with the command line.
func (c *backupCommand) Validate() error {
	switch {
	case c.Every != nil && c.Keep == nil:
		return errors.New("--every needs --keep, the number of backups to keep")
	case c.NewSeries && (c.Keep == nil || c.Every != nil):
		return errors.New("--new-series needs --keep, and cannot be combined with --every: run it once, manually")
	case c.Keep != nil && c.To == "":
		return errors.New("the backup destination is empty: specify a directory, or s3://BUCKET/PREFIX")
	}
	return checkRotation("--", c.Keep, c.Every)
}

// checkRotation checks the flags for dated backups, whose names begin with prefix.
func checkRotation(prefix string, keep *int, every *time.Duration) error {
	switch {
	case keep != nil && *keep < 1:
		return fmt.Errorf("%skeep %d: at least one backup must be kept", prefix, *keep)
	case every != nil && *every < time.Second:
		return fmt.Errorf("%severy %v: the period must be at least 1s", prefix, *every)
	}
	return nil
}

// Run makes a backup.
func (c *backupCommand) Run(g *cli.Global) error {
	if c.Keep != nil {
		return c.runDated(g)
	}
	if err := checkDestination(g, c.To, c.Data); err != nil {
		return cli.Misused("%w", err)
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		return install(admin, g, c.Control, func(in *backup.Installation, clear func()) error {
			store, err := openPlace(ctx, g, c.To, forOneBackup, in.Say)
			if err != nil {
				return cli.AdviseOnPermissions(err, c.To)
			}
			made, err := in.Take(ctx, store)
			if clear(); err != nil {
				return cli.AdviseOnPermissions(err, c.To)
			}
			if isOnDiskOf(c.Data, c.To) {
				fmt.Fprintln(g.Stderr, sameDiskWarning(c.To))
			}
			if err := g.Say(c.Output, made, saved(made, c.To)); err != nil || made.Lacks == nil {
				return err
			}
			return cli.Incomplete("%w", made.Lacks)
		})
	})
}

func saved(made *backup.TakeResult, place string) string {
	needs := "a restore needs a copy of the keyring, because no passphrase is set (chasqui keyring set-passphrase)"
	switch {
	case made.Keyring != "":
		needs = "a restore needs only the passphrase"
	case made.Signature == "" || made.Lacks != nil:
		needs = "keep a copy of the keyring elsewhere"
	}
	return fmt.Sprintf("saved %s and %s in %s; %s",
		cli.Count(made.Messages, "message"), cli.Count(made.Queues, "queue"), place, needs)
}

// runDated makes a dated backup, if one is due.
func (c *backupCommand) runDated(g *cli.Global) error {
	d := destination{global: g, guard: backup.NewGuard(cli.Clock()), to: c.To, data: c.Data}
	_, err := backup.Guarded(context.Background(), d.guard, func() (struct{}, error) {
		return struct{}{}, checkDestination(g, d.to, d.data)
	})
	if err != nil && !errors.Is(err, backup.ErrHung) { // a hung destination must still be reported to the cluster
		return cli.Misused("%w", err)
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		return install(admin, g, c.Control, func(in *backup.Installation, clear func()) error {
			r, release := d.open(ctx, forDatedBackups, in.Say)
			defer release()
			machine, isTiebreaker := identify(admin)
			r.Keep, r.Every, r.NewSeries, r.Machine = *c.Keep, valueOr(c.Every, 0), c.NewSeries, machine
			r.Standby = isTiebreaker && c.Every != nil
			if r.SameDisk {
				in.Say(sameDiskWarning(c.To))
			}
			done, err := in.Rotate(ctx, r)
			clear()
			if errors.Is(err, backup.ErrHung) {
				return fmt.Errorf("%s: %w", c.To, err)
			}
			if err != nil {
				return cli.AdviseOnPermissions(err, c.To)
			}
			return c.showDated(g, done)
		})
	})
}

// restoreConcern returns what stands in the way of a restore, or "". A destination that only lacks a backup has none.
func restoreConcern(found *backup.Inspection) string {
	switch {
	case found.Problem != nil && !errors.Is(found.Problem, backup.ErrNoBackup):
		return "a restore would fail: " + found.Problem.Error()
	case len(found.Warnings) > 0:
		return found.Warnings[0]
	}
	return ""
}

// identify returns the name under which the command reports about a destination, and whether it runs on a tiebreaker.
// The name includes the owner of the key, because containers may have the same host name.
func identify(admin *access.Admin) (machine string, isTiebreaker bool) {
	if network, ok := admin.Host.Network.(*secure.Network); ok {
		if self, known := network.Self(); known {
			return cli.Operator() + " as " + self.ID, network.IsTiebreaker(self.ID)
		}
	}
	return cli.Operator(), false
}

func (c *backupCommand) showDated(g *cli.Global, done *backup.RotateResult) error {
	if done.LeftTo != "" {
		return g.Say(c.Output, done, "a tiebreaker leaves backups to "+done.LeftTo)
	}
	rows := [][]string{{"no backup is due before " + done.Next.Format(time.RFC3339)}}
	if done.Manifest != nil {
		rows = [][]string{{saved(&done.TakeResult, strings.TrimRight(c.To, "/")+"/"+done.Name)}}
	}
	for _, name := range done.Deleted {
		rows = append(rows, []string{"deleted " + name})
	}
	if err := cli.Show(g.Stdout, c.Output, done, nil, rows); err != nil {
		return err
	}
	undeleted := done.Undeleted
	if errors.Is(undeleted, fs.ErrPermission) { // no later backup can delete it either, and they must not all fail
		fmt.Fprintln(g.Stderr, "warning:", undeleted)
		undeleted = nil
	}
	if done.Lost {
		fmt.Fprintln(g.Stderr, "warning: an earlier backup in", c.To, "is missing, or can no longer be restored")
	}
	if done.Lacks != nil {
		return cli.Incomplete("%w", errors.Join(done.Lacks, undeleted))
	}
	if concern := restoreConcern(done.Found); concern != "" {
		fmt.Fprintln(g.Stderr, "warning:", concern)
	}
	return undeleted
}

// report calls use with what shows the progress of a backup or a restoration. clear takes that off the terminal.
func report(g *cli.Global, use func(report backup.Reporter, clear func()) error) error {
	progress := cli.NewProgress(g, "")
	clear := func() { _ = progress.Clear() } // what cannot be printed is no reason to stop
	defer clear()
	return use(backup.Reporter{
		Say: func(text string) {
			clear()
			fmt.Fprintln(g.Stderr, text)
		},
		Count: func(step string, done, of int64) { _ = progress.ShowStep(step+":", int(done), int(of)) },
	}, clear)
}

// install calls use with the installation, for backups. given are addresses of frontends, besides those that are known.
func install(a *access.Admin, g *cli.Global, given []cli.Address,
	use func(in *backup.Installation, clear func()) error) error {
	return reach(a, given, func(in *backup.Installation) error {
		return report(g, func(report backup.Reporter, clear func()) error {
			in.Reporter = report
			return use(in, clear)
		})
	})
}

var errNoOperator = errors.New("this machine's key has no permission to make or restore backups: run the command on " +
	"a machine with the metadata role, such as one of the first three, or with an operator's key (--host-key)")

// reach is install without a Reporter, which use must set.
func reach(a *access.Admin, given []cli.Address, use func(in *backup.Installation) error) error {
	if network, ok := a.Host.Network.(*secure.Network); ok {
		if self, known := network.Self(); known && !self.Has(secure.Operator) {
			return errNoOperator
		}
	}
	frontends := func(ctx context.Context) ([]string, error) { return a.AllFrontends(ctx, given) }
	return a.Reach(func(cache *metadata.Cache, slots *backend.Client) error {
		client := partitions.NewClient(a.Host, cache, slots)
		defer client.Close()
		client.AllowRestoring = true
		in := &backup.Installation{
			Host: a.Host, Catalog: a.Client, Slots: slots, Partitions: client,
			Keys: func(ctx context.Context, id uint64) ([][]byte, error) {
				known, err := frontends(ctx)
				if err != nil {
					return nil, err
				}
				return encryption.FetchBackupKeys(ctx, a.Host.Tasks, a.RPC, known, id)
			},
			Opens: func(ctx context.Context, key *catalog.DataKey) error {
				known, err := frontends(ctx)
				if err == nil {
					_, err = encryption.RewrapAt(ctx, a.RPC, known, key)
				}
				return err
			},
		}
		in.SigningKey = func(ctx context.Context, id uint64, dataKeys []*catalog.DataKey) ([]byte, error) {
			known, err := frontends(ctx)
			if err != nil {
				return nil, err
			}
			key, others, err := encryption.ChooseBackupKey(ctx, a.Host.Tasks, a.RPC, known, id, dataKeys)
			for _, address := range others {
				in.Say("the keyring of frontend " + address + " cannot restore this backup, and may be damaged: " +
					"move it aside, copy the keyring of another frontend, and restart the host")
			}
			return key, err
		}
		in.ExportKeyring = func(ctx context.Context, passphrase catalog.BackupPassphrase, id uint64,
			key []byte) ([]byte, error) {
			known, err := frontends(ctx)
			if err != nil {
				return nil, err
			}
			return encryption.FetchExport(ctx, a.Host.Tasks, a.RPC, known, passphrase, id, key)
		}
		in.Fingerprints = func(ctx context.Context, id uint64, hasSigned func([]byte) bool) ([]byte, error) {
			known, err := frontends(ctx)
			if err != nil {
				return nil, err
			}
			return encryption.FetchNeeded(ctx, a.Host.Tasks, a.RPC, known, id, hasSigned)
		}
		return use(in)
	})
}
