package commands

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/node/identity"
)

type restoreCommand struct {
	From string `arg:"" help:"Directory of the backup, or s3://BUCKET/PREFIX. If it holds dated backups, the newest good backup is used." placeholder:"DIR"`

	Passphrase string `help:"File with the passphrase of the backup, or - for standard input. Without it, the cluster needs the keyring of the backup." type:"path" placeholder:"FILE"`
	Keyring    string `help:"Keyring file of the new cluster, for --passphrase and for retired keys. Not needed with --data." type:"path" placeholder:"FILE"`

	TakeOver   bool `help:"Replace a lost cluster: access keys work again, and queues push and fetch as before."`
	Again      bool `help:"Resume an interrupted or incomplete restore. A take-over resumes even if you do not pass --take-over again."`
	Early      bool `help:"Do not wait for the backup's deduplication window to end. A retried send may be stored twice."`
	AtMostOnce bool `help:"Also restore messages of at-most-once queues, which may have been delivered since the backup."`
	AcceptLoss bool `help:"Skip messages that are damaged or do not fit, and queues that cannot be created."`

	Check      bool   `help:"Only read the backup, and show what it contains and requires. Needs no cluster."`
	SignedWith string `help:"Keyring that --check uses to verify the signature." type:"path" placeholder:"FILE"`

	access.FrontendFlags `embed:""`
	access.AdminCommand  `embed:""`
}

// Help is shown by chasqui restore --help.
func (*restoreCommand) Help() string {
	return `The cluster must be unused. Its hosts and slots may differ from those of the original cluster. Requests to a
queue fail with HTTP 503 until the restore has finished. Messages that consumers had received but not deleted are
delivered again, and so are messages that were deleted after the backup.

With --passphrase, the cluster keeps its own keyring, which the command must be able to read. Unless the cluster has a
passphrase, its backups then use the same one. Without --passphrase, the frontends need the original keyring.

Without --take-over, the result is a copy: it has no users or access keys, and its queues neither push nor fetch until
you set their ChasquiPushUrl or ChasquiSourceUrl again.

If some queues cannot be restored, the command restores the others and reports the causes. Fix them, and run the
command again with --again.

With --again, the command continues with the backup that it began with, and keys that you have revoked in the meantime
stay revoked. A root key that the new cluster has created stays valid.

On a machine that has the keyring, the command decrypts one restored root key and writes it to DATA/root-key, unless
that file exists.

If a restore keeps a queue unavailable for more than 1/64 of its retention period, the period is extended by the
downtime. A log from an old backup keeps its messages longer by the age of the backup. Both extensions end when you
change the retention. Dead letters and messages of leaderless queues show the new start of their retention as
SentTimestamp.

A message that was moving from a leaderless queue to its dead-letter queue may be restored in both. If a dead-letter
queue was deleted during the backup, a message that had just arrived there may be restored to its source. If a source
queue was deleted and recreated before the backup, a redrive moves its dead letters to the new queue.

Examples:

    chasqui restore /mnt/backups/2026-12-21 --check --passphrase passphrase.txt
    chasqui restore /mnt/backups/2026-12-21 --take-over --passphrase passphrase.txt --data ./cluster
    chasqui restore s3://backups/chasqui/2026-12-21 --metadata 10.0.0.1:9351`
}

// Validate is called with the command line.
func (c *restoreCommand) Validate() error {
	switch {
	case c.Check && (c.Again || c.Early || c.AtMostOnce || c.AcceptLoss):
		return errors.New("--check restores nothing, so it cannot be combined with --again, --early, " +
			"--at-most-once or --accept-loss")
	case c.Check && c.Keyring != "":
		return errors.New("--check needs no cluster, and so no --keyring: verify the backup with --passphrase or " +
			"--signed-with")
	case !c.Check && c.SignedWith != "":
		return errors.New("--signed-with needs --check: a restore uses the keyring of the frontends")
	}
	return nil
}

// Run restores a backup.
func (c *restoreCommand) Run(g *cli.Global) error {
	if c.Check {
		return c.check(g)
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		return install(admin, g, c.Control, func(in *backup.Installation, clear func()) error {
			place, err := openPlace(ctx, g, c.From, forReading, in.Say)
			if err != nil {
				return err
			}
			keys, err := c.prepareKeys(ctx, g, admin, in, place)
			if err != nil {
				return err
			}
			store, err := in.Find(ctx, place, c.Again)
			if err != nil {
				return err
			}
			done, err := in.Restore(ctx, store, backup.RestoreOptions{TakeOver: c.TakeOver, Again: c.Again, Early: c.Early,
				AtMostOnce: c.AtMostOnce, AcceptLoss: c.AcceptLoss, Rewrap: keys.rewrap})
			if clear(); err != nil {
				return err
			}
			keys.keepPassphrase(ctx)
			c.provideRootKey(ctx, g, admin)
			return c.show(g, done)
		})
	})
}

// provideRootKey lets the commands on this machine use the restored queues, or says what they lack. The restore has
// succeeded in either case.
func (c *restoreCommand) provideRootKey(ctx context.Context, g *cli.Global, admin *access.Admin) {
	if len(c.Metadata) > 0 { // the cluster is elsewhere
		return
	}
	file := filepath.Join(c.Data, identity.RootKeyName)
	local, err := g.FindContext()
	if err == nil && local.Data == c.Data && local.KeyFile == "" { // the cluster needs no keys
		return
	}
	id, err := accounts.RestoreRootKey(ctx, g, admin, c.Data, c.Account)
	if id != "" && err == nil {
		fmt.Fprintf(g.Stderr, "commands on this machine use the restored root key %s, which is now in %s\n", id, file)
		return
	}
	if err != nil {
		fmt.Fprintf(g.Stderr, "warning: the root key was not written to %s: %v\n", file, err)
	}
	if _, err := access.ReadKey(g, file); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	command, err := accounts.FirstKeyCommand(ctx, g, c.Data, c.Account)
	if command == "" || err != nil { // the advice then names no other account
		command = accounts.RootKeyCommand(c.Account)
	}
	fmt.Fprintf(g.Stderr, "commands on this machine have no access key yet: chasqui %s --data %s\n", command,
		cli.Quote(c.Data))
}

func (c *restoreCommand) show(g *cli.Global, done *backup.RestoreResult) error {
	say := func(queues []string, text string) {
		for _, name := range queues {
			fmt.Fprintf(g.Stderr, "%s %s\n", name, text)
		}
	}
	say(done.Emptied, "is empty except for schedules and messages that are not due yet, because it delivers at most "+
		"once; --again --at-most-once restores its other messages")
	say(done.Ended, "starts after the last message of its log, because it delivers at most once; "+
		"use chasqui log seek to rewind it")
	say(done.Prolonged, "has a longer retention period than before, because the backup is old; "+
		"lower its ChasquiRetentionPeriod when its oldest messages may expire")
	say(done.Unpushed, "no longer pushes its messages; set its ChasquiPushUrl again to resume")
	say(done.Unfetched, "no longer has a source; set its ChasquiSourceUrl again to resume. FIFO messages that were "+
		"waiting for the source stay blocked until you set that attribute, either to the URL or to an empty value")
	say(done.Unfed, "no longer gets messages; they are kept until you subscribe it again")
	text := fmt.Sprintf("restored %s in %s", cli.Count(done.Messages, "message"), cli.Count(done.Queues, "queue"))
	if err := g.Say(c.Output, map[string]any{
		"messages": done.Messages, "queues": done.Queues, "identities": done.Identities, "failures": done.Failures,
		"emptied": done.Emptied, "unpushed": done.Unpushed, "unfed": done.Unfed, "ended": done.Ended,
		"prolonged": done.Prolonged, "unfetched": done.Unfetched,
	}, text); err != nil || len(done.Failures) == 0 {
		return err
	}
	sayFailures(g, done.Failures)
	advice := "If you can fix a cause, do so and run the command again with --again"
	if done.Damaged && !c.AcceptLoss {
		advice += ". If a damaged file cannot be repaired, also add --accept-loss"
	}
	if done.Full && !c.AcceptLoss {
		advice += ". If you cannot add memory or disk space, --accept-loss opens the queues without their messages"
	}
	return cli.Incomplete("%s of the backup could not be restored completely. %s",
		cli.Count(len(done.Failures), "part"), advice)
}

func sayFailures(g *cli.Global, failures []backup.Failure) {
	for _, f := range failures {
		fmt.Fprintf(g.Stderr, "%s: %s\n", f.Name, strings.ReplaceAll(f.Cause, "\n", "; "))
	}
}

// checked is what restore --check says.
type checked struct {
	*backup.Summary
	Began      time.Time `json:"began"`
	Signed     bool      `json:"signed"`
	Authentic  bool      `json:"authentic"`
	Restorable bool      `json:"restorable"`
	// HasKeyring is true if the backup carries the keyring, so that its passphrase suffices.
	HasKeyring bool `json:"has_keyring"`
}

// check reads a backup without a cluster.
func (c *restoreCommand) check(g *cli.Global) error {
	ctx, release := cli.UntilSignal()
	defer release()
	place, err := openPlace(ctx, g, c.From, forReading, func(text string) { fmt.Fprintln(g.Stderr, text) })
	if err != nil {
		return err
	}
	verifier, err := c.newVerifier(ctx, g, place)
	if err != nil {
		return err
	}
	var keys func(context.Context, uint64) ([][]byte, error)
	if verifier.hasKeys() {
		keys = verifier.backupKeys
	}
	var found checked
	if err := report(g, func(report backup.Reporter, _ func()) error {
		store, err := findBackup(ctx, place, report, keys)
		if err != nil {
			return err
		}
		b, err := backup.Open(ctx, store, report, keys)
		if err == nil {
			found = checked{Began: b.Began, Signed: b.Signature != "", Authentic: b.Authentic, HasKeyring: b.Keyring != ""}
			found.Summary, err = b.Summary(verifier.checkDataKey)
		}
		return err
	}); err != nil {
		return err
	}
	found.Restorable = len(found.Failures) == 0
	if err := cli.Show(g.Stdout, c.Output, found, nil, found.rows()); err != nil {
		return err
	}
	sayFailures(g, found.Failures)
	switch {
	case c.TakeOver && !found.Signed && found.Keyring:
		return errors.New("the backup is not signed, so it cannot be restored with --take-over")
	case !found.Restorable:
		return cli.Incomplete("%s of the backup cannot be restored completely", cli.Count(len(found.Failures), "part"))
	}
	return nil
}

func (c *checked) rows() [][]string {
	signature, verdict := "none, so a cluster with a keyring rejects --take-over", "fully restorable"
	if c.Authentic {
		signature = "valid"
	} else if c.HasKeyring {
		signature = "not verified: pass --passphrase"
	} else if c.Signed {
		signature = "not verified: pass the keyring with --signed-with"
	}
	if !c.Restorable {
		verdict = "only partly restorable"
	}
	rows := [][]string{
		{"created", c.Began.Format(time.RFC3339)},
		{"contains", fmt.Sprintf("%s, %s, %s, %s", cli.Count(c.Messages, "message"), cli.Count(c.Queues, "queue"),
			cli.Count(c.Topics, "topic"), cli.Count(c.Subscriptions, "subscription"))},
		{"", fmt.Sprintf("%s, %s, %s, %s", cli.Count(c.Accounts, "account"), cli.Count(c.Users, "user"),
			cli.Count(c.Roles, "role"), cli.Count(c.AccessKeys, "access key"))},
		{"signature", signature},
	}
	need := func(format string, values ...string) {
		for _, value := range values {
			rows = append(rows, []string{"needs", fmt.Sprintf(format, value)})
		}
	}
	if c.HasKeyring {
		need("%s", "the passphrase that was set at the time of the backup, or the keyring")
	} else if c.Keyring {
		need("%s", "the keyring that was in use at the time of the backup")
	}
	need("--kms %s=...", c.KMS...)
	need("the versions of %s that were in use at the time of the backup, even after chasqui keyring rewrap", c.KMS...)
	need("--issuer %s", c.Issuers...)
	need("--push-allow for %s", c.Servers...)
	if c.Logs {
		need("%s", "a cluster without --shards, because the backup has log queues or FIFO topics")
	}
	return append(rows, []string{"result", verdict})
}
