package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
	To string `arg:"" help:"New folder, or s3://BUCKET/PREFIX. With --keep, the place of all backups." placeholder:"FOLDER"`

	Keep  *int           `help:"Write a dated backup below the place, check it, and keep this many good backups." placeholder:"N"`
	Every *time.Duration `help:"With --keep: do nothing if the current period, such as 1d, has its backup." placeholder:"DURATION"`

	access.FrontendFlags `embed:""`
	access.AdminCommand  `embed:""`
}

// Help is shown by chasqui backup --help.
func (*backupCommand) Help() string {
	return `Clients can use the cluster during the backup. It has all queues, topics, accounts, users, roles and access
keys, and all messages that were acknowledged before its start and not deleted before its end. Each backup needs
its own folder. Without its manifest.json it is not complete.

With --keep the command deletes only this cluster's dated backups, and only after the new backup has passed its check.
Incomplete backups (exit code 8) are counted apart. With --every, several machines can run the same command as often
as they like, and each period gets one backup.

The keyring encrypts messages and secrets, and signs the backup. It is not in the backup: keep a copy elsewhere
(chasqui keyring export).

For S3, credentials come from the same places as for the AWS command line. AWS_ENDPOINT_URL_S3 names another service
with the same API.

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
	case c.Keep != nil && c.To == "":
		return errors.New("the place of the backups is empty: name a folder, or s3://BUCKET/PREFIX")
	}
	return checkRotation("--", c.Keep, c.Every)
}

// checkRotation checks the flags for dated backups, whose names begin with prefix.
func checkRotation(prefix string, keep *int, every *time.Duration) error {
	switch {
	case keep != nil && *keep < 1:
		return fmt.Errorf("%skeep %d: at least one backup must stay", prefix, *keep)
	case every != nil && *every < time.Second:
		return fmt.Errorf("%severy %v: the period must be at least 1s", prefix, *every)
	}
	return nil
}

// Run makes a backup.
func (c *backupCommand) Run(g *cli.Global) error {
	if c.Keep != nil {
		if err := checkDatedPlace(c.To, c.Data); err != nil {
			return cli.Misused("%w", err)
		}
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		return install(admin, g, c.Control, func(in *backup.Installation, clear func()) error {
			if c.Keep != nil {
				done, err := rotate(ctx, g, in, c.To, *c.Keep, valueOr(c.Every, 0))
				if clear(); err != nil {
					return err
				}
				return c.showDated(g, done)
			}
			store, err := openPlace(ctx, g, c.To, forOneBackup, in.Say)
			if err != nil {
				return err
			}
			made, err := in.Take(ctx, store)
			if clear(); err != nil {
				return err
			}
			if !made.HasIdentities() {
				fmt.Fprintln(g.Stderr, "until the cluster's level has risen, a backup is like those of the earlier version: "+
					"it is not signed, and has no accounts and access keys")
			}
			if err := cli.Show(g.Stdout, c.Output, made, nil, [][]string{{saved(made, c.To)}}); err != nil || made.Lacks == nil {
				return err
			}
			return cli.Incomplete("%w", made.Lacks)
		})
	})
}

func saved(made *backup.TakeResult, place string) string {
	return fmt.Sprintf("saved %s of %s in %s; keep a copy of the keyring elsewhere",
		cli.Count(made.Messages, "message"), cli.Count(made.Queues, "queue"), place)
}

// rotate makes a dated backup below a place, if one is due.
func rotate(ctx context.Context, g *cli.Global, in *backup.Installation, to string, keep int,
	every time.Duration) (*backup.RotateResult, error) {
	name, err := placeName(to)
	if err != nil {
		return nil, err
	}
	place, err := openPlace(ctx, g, name, forDatedBackups, in.Say)
	if err != nil {
		return nil, err
	}
	return in.Rotate(ctx, backup.Rotation{Place: place, Name: name, Keep: keep, Every: every})
}

func (c *backupCommand) showDated(g *cli.Global, done *backup.RotateResult) error {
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
	if done.Lacks != nil {
		return cli.Incomplete("%w", errors.Join(done.Lacks, done.Undeleted))
	}
	return done.Undeleted
}

// report calls use with what shows the progress of a backup or a restoration. clear takes that off the terminal.
func report(g *cli.Global, use func(report backup.Reporter, clear func()) error) error {
	progress, err := cli.NewProgress(g, "")
	if err != nil {
		return err
	}
	defer progress.Stop()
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

var errNoOperator = errors.New("this machine's key has no right to make or restore backups: run the command on a " +
	"machine with the metadata role, such as one of the first three, or with an operator's key (--host-key)")

// reach is install without a Reporter, which use must set.
func reach(a *access.Admin, given []cli.Address, use func(in *backup.Installation) error) error {
	if network, ok := a.Host.Network.(*secure.Network); ok {
		if self, known := network.Self(); known && !self.Has(secure.Operator) {
			return errNoOperator
		}
	}
	frontends := func(ctx context.Context) ([]string, error) {
		topology, err := a.Client.Topology(ctx)
		if err != nil {
			return nil, err
		}
		known := cli.Texts(given)
		for i := range topology.Edge {
			if e := &topology.Edge[i]; e.Role == metadata.RoleFrontend && e.Control != "" {
				known = append(known, e.Control)
			}
		}
		for _, address := range a.Frontends() {
			if !slices.Contains(known, address) {
				known = append(known, address)
			}
		}
		if len(known) == 0 {
			return nil, errors.New("no frontend is known: give the address of one with --control")
		}
		return known, nil
	}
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
		return use(in)
	})
}
