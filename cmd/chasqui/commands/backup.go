package commands

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"chasqui/backend"
	"chasqui/backend/backup"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/encryption"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

type backupCommand struct {
	To                   string `arg:"" help:"New folder, or s3://BUCKET/PREFIX." placeholder:"FOLDER"`
	access.FrontendFlags `embed:""`
	access.AdminCommand  `embed:""`
}

// Help is shown by chasqui backup --help.
func (*backupCommand) Help() string {
	return `Clients can use the cluster during the backup. It has all queues, topics, accounts, users, roles and access
keys, and all messages that were acknowledged before its start and not deleted before its end. Each backup needs
its own folder. Without its manifest.json it is not complete.

The keyring encrypts messages and secrets, and signs the backup. It is not in the backup: keep a copy elsewhere
(chasqui keyring export).

For S3, credentials come from the same places as for the AWS command line. AWS_ENDPOINT_URL_S3 names another service
with the same API.

Examples:

    chasqui backup /mnt/backups/2026-12-21 --data ./cluster
    chasqui backup s3://backups/chasqui/2026-12-21 --metadata 10.0.0.1:9351`
}

// Run makes a backup.
func (c *backupCommand) Run(g *cli.Global) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		store, err := openStore(ctx, g, c.To, true)
		if err != nil {
			return err
		}
		return install(admin, g, c.Control, func(in *backup.Installation, clear func()) error {
			made, err := in.Take(ctx, store)
			if clear(); err != nil {
				return err
			}
			if !made.HasIdentities() {
				fmt.Fprintln(g.Stderr, "until the cluster's level has risen, a backup is like those of the earlier version: "+
					"it is not signed, and has no accounts and access keys")
			}
			text := fmt.Sprintf("saved %s of %s in %s; keep a copy of the keyring elsewhere",
				cli.Count(made.Messages, "message"), cli.Count(made.Queues, "queue"), c.To)
			if err := cli.Show(g.Stdout, c.Output, made, nil, [][]string{{text}}); err != nil || made.Lacks == nil {
				return err
			}
			return cli.Incomplete("%w", made.Lacks)
		})
	})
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
		return report(g, func(report backup.Reporter, clear func()) error {
			in.Reporter = report
			return use(in, clear)
		})
	})
}

// bucketPrefix begins the place of a backup that is not in a folder.
const bucketPrefix = "s3://"

// openStore returns where a backup is, or where a new one is to be.
func openStore(ctx context.Context, g *cli.Global, place string, fresh bool) (backup.Store, error) {
	if strings.HasPrefix(place, bucketPrefix) {
		say := func(text string) { fmt.Fprintln(g.Stderr, text) }
		return openBucket(ctx, strings.TrimPrefix(place, bucketPrefix), fresh, say)
	}
	if strings.Contains(place, "://") {
		return nil, fmt.Errorf("%s is neither a folder nor %sBUCKET/PREFIX", place, bucketPrefix)
	}
	place, err := filepath.Abs(place)
	if err != nil {
		return nil, err
	}
	place = followLinks(place)
	open := cli.ReadFolder
	if fresh {
		open = cli.OpenFolder
	}
	disk, err := open(g, filepath.Dir(place))
	if errors.Is(err, fs.ErrNotExist) { // it is not created, because its disk may not be mounted
		return nil, fmt.Errorf("the folder %s does not exist", filepath.Dir(place))
	}
	if err != nil {
		return nil, err
	}
	folder := backup.NewFolder(disk, filepath.Base(place))
	if fresh {
		return folder, folder.Unused()
	}
	return folder, nil
}
