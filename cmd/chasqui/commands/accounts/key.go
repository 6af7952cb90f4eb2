package accounts

import (
	"context"
	"encoding/base32"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/encryption"
	"chasqui/frontend/identities"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/textfile"
)

const (
	// These begin the ids that we make, so that tools which look for leaked keys can find ours.
	keyIDPrefix, userIDPrefix, roleIDPrefix = "CHSQ", "CHSU", "CHSR"
	idRandomBytes                           = 10 // 16 letters and digits
	secretRandomBytes                       = 25 // 40 letters and digits

	// defaultAccount is the account that a cluster has from its first key on.
	defaultAccount = "000000000000"
)

// keyCommand are the commands about access keys.
type keyCommand struct {
	Ls      keyListCommand        `cmd:"" help:"List the access keys of an account, or what one key was used for."`
	Create  keyCreateCommand      `cmd:"" help:"Create an access key."`
	Rotate  keyRotateCommand      `cmd:"" help:"Replace an access key with a new one."`
	Disable identityChangeCommand `cmd:"" help:"Disable an access key temporarily."`
	Enable  identityChangeCommand `cmd:"" help:"Re-enable an access key."`
	Delete  identityChangeCommand `cmd:"" help:"Delete an access key."`
}

// Help is shown by chasqui key --help.
func (*keyCommand) Help() string {
	return `Requests are signed with access keys. Each key belongs to a user or to the root of an account. An owner can
have two active keys, so that you can replace a key while applications use it: either with rotate, or step by step with
create, disable and delete.

Examples:

    chasqui key create alice
    chasqui key ls
    chasqui key rotate CHSQ2ABCDEFGHIJKLMNO --file alice-key
    chasqui key disable CHSQ2ABCDEFGHIJKLMNO
    chasqui key delete CHSQ2ABCDEFGHIJKLMNO`
}

// sealSecret has a frontend seal the secret of a key.
func sealSecret(ctx context.Context, f *access.FrontendFlags, admin *access.Admin, key catalog.IdentityID,
	secret string) (sealed []byte, err error) {
	err = errors.New("only frontends can encrypt a secret: pass the address of a frontend with --control")
	for _, address := range append(cli.Texts(f.Control), admin.Frontends()...) {
		if sealed, err = encryption.EncryptSecretAt(ctx, admin.RPC, address, key, secret); err == nil {
			return sealed, nil
		}
	}
	return nil, err
}

type keyCreateCommand struct {
	User                 string        `arg:"" optional:"" help:"Name of the user who will own the key."`
	Root                 bool          `help:"Create a key for the root of the account."`
	TTL                  time.Duration `name:"ttl" help:"Time after which the key expires. Default: never. Expiring keys do not count towards the limit of two active keys." placeholder:"DURATION"`
	File                 string        `help:"New file to write the key to, readable only by the current user." type:"path" placeholder:"FILE"`
	identityFlags        `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui key create --help.
func (*keyCreateCommand) Help() string {
	return `The secret is shown only once. On a terminal, it is printed as shell export commands. If the output is not a
terminal, the secret is hidden so that it does not end up in a log: use --file or -o json to get it. A root key for a
cluster on this machine is always written to a file, which is DATA/root-key unless you pass --file.

Examples:

    chasqui key create alice
    chasqui key create alice --ttl 12h -o json
    chasqui key create --root --account 111122223333 --file shop-root
    chasqui key create alice --metadata 10.0.0.1:9351,10.0.0.2:9351,10.0.0.3:9351 --control 10.0.0.4:9341`
}

// Run makes an access key.
func (c *keyCreateCommand) Run(g *cli.Global) error {
	if (c.User == "") != c.Root {
		return cli.Misused("specify a user name, or --root for a key of the account's root")
	}
	if c.TTL < 0 {
		return cli.Misused("--ttl %v: must not be negative", c.TTL)
	}
	if c.Root && c.File == "" && len(c.Metadata) == 0 {
		c.File = filepath.Join(c.Data, identity.RootKeyName)
	}
	if c.File == "" && !c.shows(g) {
		return errNoTerminal
	}
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		key, err := c.create(ctx, g, admin, "")
		if err != nil {
			return err
		}
		if err := c.showKey(ctx, g, admin, key); err != nil {
			return err
		}
		if c.Root {
			warnOfAccountsWithoutKeys(ctx, g, admin)
		}
		return nil
	})
}

var errNoTerminal = cli.Misused("the output is not a terminal: pass --file FILE to save the key, " +
	"or -o json to print the secret")

// shows reports whether the secret is shown.
func (c *keyCreateCommand) shows(g *cli.Global) bool { return c.Output == "json" || g.OnTerminal() }

// showKey prints a new key, or the name of its file. It deletes a key that can be neither printed nor found in a file.
func (c *keyCreateCommand) showKey(ctx context.Context, g *cli.Global, admin *access.Admin, key *access.Key) error {
	text := key.ShellLines()
	if !c.shows(g) {
		text = "the key is in " + c.File
	}
	err := g.Say(c.Output, key, text)
	switch {
	case err == nil:
		return nil
	case c.File == "":
		return withdrawKey(ctx, admin, key, fmt.Errorf("print the key: %w", err))
	}
	return fmt.Errorf("key %s was created, and is in %s: %w", key.ID, c.File, err)
}

// create makes the key, and writes it to the file if there is to be one. The file must be new, or have the key old.
// All frontends know the key on return, because the next command may use it.
func (c *keyCreateCommand) create(ctx context.Context, g *cli.Global, admin *access.Admin,
	old string) (*access.Key, error) {
	var disk node.Disk
	name := filepath.Base(c.File)
	if c.File != "" {
		host, err := cli.OpenHost(g, "console", filepath.Dir(c.File))
		if err != nil {
			return nil, err
		}
		disk = host.Disk
		content, err := identity.ReadFile(disk, name, access.KeyFileBytesMax)
		text, notText := textfile.DecodeASCII(content)
		// A file of another form, such as ~/.aws/credentials, may have more than this key.
		own := notText == nil && slices.Contains(strings.Fields(string(text)), "AWS_ACCESS_KEY_ID="+old)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case old == "" && c.Root && isRestoredKey(content):
		case old == "" || !own:
			return nil, fmt.Errorf("%s exists already: choose another name with --file", c.File)
		}
	}
	if c.Root && old == "" { // only now, so that a rejected file leaves no account behind
		if err := provideAccount(ctx, admin, c.Account); err != nil {
			return nil, err
		}
	}
	key := &access.Key{ID: newID(admin.Host.Random, keyIDPrefix), Secret: randomText(admin.Host.Random, secretRandomBytes),
		Account: c.Account, User: c.User}
	record := catalog.Identity{IdentityID: catalog.IdentityID{Account: c.Account, User: c.User, Key: key.ID}}
	if c.TTL != 0 {
		expires := admin.Host.Clock.Now().Add(c.TTL).UTC().Truncate(time.Second)
		key.Expires, record.ExpiresMs = &expires, expires.UnixMilli()
	}
	var err error
	if record.Secret, err = sealSecret(ctx, &c.FrontendFlags, admin, record.IdentityID, key.Secret); err != nil {
		return nil, err
	}
	if err := admin.Client.SetIdentity(ctx, &record, 0); err != nil {
		return nil, err
	}
	_ = node.Wait(ctx, admin.Host.Clock, identities.KnownAfter) // the key is made, also if the caller gives up
	// Programs may read the file at any time, and use what they find.
	if disk != nil {
		if err := identity.WriteFile(disk, name, []byte(key.Lines()+"\n")); err != nil {
			return nil, withdrawKey(ctx, admin, key, fmt.Errorf("write the key to %s: %w", c.File, err))
		}
	}
	return key, nil
}

// withdrawKey deletes a new key whose secret was not delivered, because it would count towards its owner's limit. It
// returns cause, and what has become of the key.
func withdrawKey(ctx context.Context, admin *access.Admin, key *access.Key, cause error) error {
	id := catalog.IdentityID{Account: key.Account, User: key.User, Key: key.ID}
	if err := admin.Client.DeleteIdentity(ctx, id); err != nil {
		return fmt.Errorf("%w; the key %s was created, so delete it with chasqui key delete: %v", cause, key.ID, err)
	}
	return fmt.Errorf("%w; the new key was deleted again", cause)
}

type keyRotateCommand struct {
	Name                 identityName  `arg:"" help:"ID of the key to replace."`
	Grace                time.Duration `help:"How long the old key remains valid." default:"24h" placeholder:"DURATION"`
	File                 string        `help:"File to write the new key to: a new file, or the file of the old key. It is readable only by the current user." type:"path" placeholder:"FILE"`
	identityFlags        `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui key rotate --help.
func (*keyRotateCommand) Help() string {
	return `Creates another key for the same owner. The old key remains valid for the --grace period, one day by default.
Switch all applications to the new key within that time. "chasqui key disable" invalidates the old key sooner.

Examples:

    chasqui key rotate CHSQ2ABCDEFGHIJKLMNO --file alice-key
    chasqui key rotate CHSQ2ABCDEFGHIJKLMNO --grace 1h -o json`
}

// Run replaces an access key.
func (c *keyRotateCommand) Run(g *cli.Global) error {
	if c.Grace < 0 {
		return cli.Misused("--grace %v: must not be negative", c.Grace)
	}
	return c.Ask(g, func(ctx context.Context, admin *access.Admin) error {
		what, is := "key "+string(c.Name), func(i *catalog.Identity) bool { return i.Key == string(c.Name) }
		old, err := find(ctx, admin, what, is)
		if err != nil {
			return err
		}
		if old.ExpiresMs != 0 {
			return fmt.Errorf("%s has an end already (an expiry time), so it cannot be rotated: "+
				"create a new key with chasqui key create", old)
		}
		next := keyCreateCommand{User: old.User, File: c.File, identityFlags: c.identityFlags, FrontendFlags: c.FrontendFlags}
		next.Account = old.Account
		if next.File == "" && old.User == "" && len(c.Metadata) == 0 {
			next.File = filepath.Join(c.Data, identity.RootKeyName)
		}
		if next.File == "" && !next.shows(g) {
			return errNoTerminal
		}
		if err := checkNoSuccessor(ctx, g, admin, old); err != nil {
			return err
		}
		key, err := next.create(ctx, g, admin, old.Key)
		if err != nil {
			return err
		}
		// The old key gets its end last. If the command is interrupted before, the owner still has a key that works.
		if err := next.showKey(ctx, g, admin, key); err != nil {
			return err
		}
		end := admin.Host.Clock.Now().Add(c.Grace).UnixMilli()
		_, err = changeIdentity(ctx, admin, what, is, func(i *catalog.Identity) error {
			i.ExpiresMs = end
			return nil
		})
		if err != nil {
			return fmt.Errorf(
				"the new key was created, but no expiry time was set for the old key; disable the old key when no application "+
					"uses it any more: %w",
				err,
			)
		}
		return nil
	})
}

// checkNoSuccessor returns an error if the owner of an active key has a second one, and so no room for a third. An
// interrupted rotation may have left it.
func checkNoSuccessor(ctx context.Context, g *cli.Global, admin *access.Admin, old *catalog.Identity) error {
	all, err := allIdentities(ctx, admin)
	if err != nil || old.Disabled {
		return err
	}
	for _, i := range all {
		if i.Account == old.Account && i.User == old.User && i.Key != "" && i.Key != old.Key && !i.Disabled &&
			i.ExpiresMs == 0 {
			return fmt.Errorf("%s already has a second active key, %s, created at %s. If you have its secret, switch all "+
				"applications to it, then run: chasqui key disable %s. If an interrupted command never showed the secret, run: "+
				"chasqui key delete %s, then rotate again", catalog.IdentityID{Account: i.Account, User: i.User}, i.Key,
				cli.TimeFor(g.Stderr, time.UnixMilli(i.CreatedMs).UTC()), old.Key, i.Key)
		}
	}
	return nil
}

// FirstRootKey makes the account of a new cluster on this machine, and a key for its root. The key is written to the
// file identity.RootKeyName in the cluster's data folder. It does nothing if the account has been set up
// before. An account that has only got limits, while authentication was off, still needs its key.
func FirstRootKey(ctx context.Context, g *cli.Global, data, account string) error {
	c := keyCreateCommand{Root: true, File: filepath.Join(data, identity.RootKeyName)}
	c.Data, c.Account = data, account
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	err = admin.Client.SetIdentity(ctx, &catalog.Identity{IdentityID: catalog.IdentityID{Account: account}}, 0)
	if errors.Is(err, metadata.ErrIdentityExists) {
		if _, err := cli.ReadFile(g, c.File); !errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		var all []*catalog.Identity
		if all, err = allIdentities(ctx, admin); slices.ContainsFunc(all, func(i *catalog.Identity) bool {
			return i.User != "" || i.Key != "" || i.Disabled
		}) {
			return nil
		}
	}
	if err == nil {
		_, err = c.create(ctx, g, admin, "")
	}
	return err
}

// newID returns a random id of 20 letters and digits.
func newID(random node.Random, prefix string) string {
	return prefix + randomText(random, idRandomBytes)
}

// randomText returns letters and digits made from so many random bytes, a multiple of 5.
func randomText(random node.Random, n int) string {
	b := make([]byte, n)
	_, _ = random.Read(b) // it never fails
	return base32.StdEncoding.EncodeToString(b)
}
