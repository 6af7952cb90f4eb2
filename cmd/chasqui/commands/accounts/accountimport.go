package accounts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/policy"
	"chasqui/metadata/catalog"
)

type accountImportCommand struct {
	File                 string `help:"JSON file with the accounts, or - for standard input." short:"f" type:"path" placeholder:"FILE"`
	identityFlags        `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui account import --help.
func (*accountImportCommand) Help() string {
	return `The file includes the secrets of the keys, so that applications can keep their credentials. Existing accounts,
users and keys are not changed, so an import is safe to repeat, and never re-enables a disabled key. Deleted ones are
recreated if they are still in the file.

An example file, in which only IDs, names and secrets are required:

    {"accounts": [{
      "id": "111122223333", "name": "shop", "organisation": "o-1",
      "keys": [{"id": "AKIAIOSFODNN7EXAMPLE", "secret": "...", "disabled": true}],
      "users": [{
        "name": "alice", "tags": {"team": "blue"},
        "policies": {"send": {"Statement": [{"Effect": "Allow", "Action": "sqs:SendMessage", "Resource": "*"}]}},
        "keys": [{"id": "AKIAI44QH8DHBEXAMPLE", "secret": "..."}]
      }]
    }]}

Example:

    chasqui account import -f accounts.json`
}

// importedAccounts is the content of a file.
type importedAccounts struct {
	Accounts []struct {
		ID           string        `json:"id"`
		Name         string        `json:"name"`
		Organisation string        `json:"organisation"`
		Disabled     bool          `json:"disabled"`
		Keys         []importedKey `json:"keys"`
		Users        []struct {
			Name     string                     `json:"name"`
			Disabled bool                       `json:"disabled"`
			Tags     map[string]string          `json:"tags"`
			Policies map[string]json.RawMessage `json:"policies"`
			Keys     []importedKey              `json:"keys"`
		} `json:"users"`
	} `json:"accounts"`
}

type importedKey struct {
	ID       string `json:"id"`
	Secret   string `json:"secret"`
	Disabled bool   `json:"disabled"`
}

// readImport returns the identities of a file, each after what it belongs to. The secrets of keys are still to be
// sealed.
func readImport(text []byte) ([]*catalog.Identity, error) {
	var file importedAccounts
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&file); err != nil {
		return nil, fmt.Errorf("read the accounts: %w", err)
	}
	var all []*catalog.Identity
	nameless := false
	addKeys := func(owner catalog.IdentityID, keys []importedKey) {
		for _, key := range keys {
			nameless = nameless || key.ID == ""
			id := catalog.IdentityID{Account: owner.Account, User: owner.User, Key: key.ID}
			all = append(all, &catalog.Identity{IdentityID: id, Disabled: key.Disabled, Secret: []byte(key.Secret)})
		}
	}
	for _, a := range file.Accounts {
		account := catalog.IdentityID{Account: a.ID}
		all = append(all, &catalog.Identity{IdentityID: account, Name: a.Name, Organisation: a.Organisation,
			Disabled: a.Disabled})
		addKeys(account, a.Keys)
		for _, u := range a.Users {
			nameless = nameless || u.Name == ""
			user := &catalog.Identity{IdentityID: catalog.IdentityID{Account: a.ID, User: u.Name},
				Disabled: u.Disabled, Tags: u.Tags}
			for name, text := range u.Policies {
				compact, err := compactPolicy(text, policy.OfUser)
				if err != nil {
					return nil, fmt.Errorf("%s, %s: %w", user, name, err)
				}
				if user.Policies == nil {
					user.Policies = map[string]string{}
				}
				user.Policies[name] = compact
			}
			all = append(all, user)
			addKeys(user.IdentityID, u.Keys)
		}
	}
	if nameless {
		return nil, errors.New("every user must have a name, and every key an ID")
	}
	for _, i := range all {
		command := catalog.Command{Kind: catalog.KindSetIdentity, Identity: *i}
		if err := command.Validate(); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Run takes over accounts from a file.
func (c *accountImportCommand) Run(g *cli.Global) error {
	if c.File == "" {
		return cli.Misused("no accounts to import: specify a file with -f FILE")
	}
	file, err := cli.ReadJSON(g, "--file", c.File)
	if err != nil {
		return err
	}
	all, err := readImport(file)
	if err != nil {
		return err
	}
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		present, err := allIdentities(ctx, admin)
		if err != nil {
			return err
		}
		exists, stored := map[catalog.IdentityID]bool{}, map[catalog.IdentityID]map[string]string{}
		for _, i := range present {
			exists[i.IdentityID], stored[i.IdentityID] = true, i.Policies
		}
		known := identitySetOf(present)
		for _, i := range all {
			if err := known.add(i.IdentityID); err != nil {
				return fmt.Errorf("%s: %w", i, err)
			}
		}
		for _, i := range all {
			for _, name := range slices.Sorted(maps.Keys(i.Policies)) {
				err := checkPolicy(g, policy.OfUser, i.Policies[name], stored[i.IdentityID][name], known.accountsFor(i.Account))
				if err != nil {
					return fmt.Errorf("%s, %s: %w", i, name, err)
				}
			}
		}
		created := []identityLine{}
		for _, i := range all {
			if exists[i.IdentityID] {
				continue
			}
			if err := c.add(ctx, admin, i); err != nil {
				return fmt.Errorf("after %d others were imported: %w", len(created), err)
			}
			created = append(created, lineOf(i))
		}
		text := fmt.Sprintf("imported %d accounts, users and keys; %d already existed", len(created), len(all)-len(created))
		return g.Say(c.Output, map[string]any{"imported": created}, text)
	})
}

// add makes an identity of a file.
func (c *accountImportCommand) add(ctx context.Context, admin *access.Admin, i *catalog.Identity) (err error) {
	switch {
	case i.Key != "":
		if i.Secret, err = sealSecret(ctx, &c.FrontendFlags, admin, i.IdentityID, string(i.Secret)); err != nil {
			return err
		}
	case i.User != "":
		i.UniqueID = newID(admin.Host.Random, userIDPrefix)
	}
	return admin.Client.SetIdentity(ctx, i, 0)
}
