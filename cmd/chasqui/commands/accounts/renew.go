package accounts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/encryption"
	"chasqui/frontend/services/topics"
	"chasqui/metadata/catalog"
	"chasqui/node"
)

type keyringRenewCommand struct {
	rewrapping `embed:""`
	AcceptLoss bool `help:"Confirm that the messages in all queues are lost." required:""`
}

// Help is shown by chasqui keyring renew --help.
func (*keyringRenewCommand) Help() string {
	return `Use this command only if no copy of the old keyring exists. A backup with a passphrase has one ("chasqui keyring
import").

First create a new keyring ("chasqui keyring create") and start all frontends with it. Existing messages can never be
read again, including those that are waiting for topic subscribers. The command disables the existing access keys, and
lists every secret that you must set again. Run it again to see which secrets remain.

Replace each access key with "chasqui key rotate". Until the secrets of pushes, sources and webhooks are set again,
their messages wait and webhooks get 500. The key that signs the messages of topics is replaced automatically, and has
a new SigningCertURL. Role sessions, console links and backups become unusable.

Example:

    chasqui keyring renew /etc/chasqui/keyring --accept-loss --metadata 10.0.0.1:9351 --control 10.0.0.4:9341,10.0.0.5:9341`
}

// afterRenewal has the steps for what no list of the catalog shows.
const afterRenewal = `schedules have lost their messages, and would keep blocking their queues:
  first recreate each schedule (chasqui schedule create), or delete it (chasqui schedule rm)
old messages block their queues: then run chasqui queue purge QUEUE
role sessions have ended: applications must assume their roles again
web console links are no longer valid: chasqui console prints a new link
topics sign with a new key: subscribers find its certificate at SigningCertURL
backups have lost their passphrase: run chasqui keyring set-passphrase, and make a new backup
`

// Run replaces the data keys that the keyring does not open, and says what else is lost. Each step can be repeated.
func (c *keyringRenewCommand) Run(g *cli.Global) error {
	renewed, steps := 0, new(strings.Builder)
	same := func(k *encryption.Keyring) (*encryption.Keyring, error) { return k, nil }
	err := c.rewrap(g, encryption.Seals, same, func(ctx context.Context, admin *access.Admin, random node.Random, keyring,
		_ *encryption.Keyring) error {
		records, err := recordsWithSecrets(ctx, admin)
		if err != nil {
			return err
		}
		err = eachDataKey(ctx, admin, true, func(record *catalog.DataKey) (bool, error) {
			_, _, err := keyring.Rewrap(random, record)
			if !errors.Is(err, encryption.ErrCannotDecrypt) {
				return false, err
			}
			renewed++
			record.ID, record.Wrapped = 0, keyring.Replace(random, record) // another key needs another id
			return true, purgeSubscriptions(ctx, admin, record.Account, records)
		})
		if err != nil {
			return err
		}
		if err := rewrapPassphrase(ctx, admin, random, keyring); err != nil {
			return err
		}
		if err := disableLostKeys(ctx, admin, keyring, steps); err != nil {
			return err
		}
		return listLostSecrets(ctx, admin, keyring, records, steps)
	})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(g.Stdout, "accounts with a new data key: %d\n%s\nafter the loss of a keyring:\n%s", renewed,
		steps, afterRenewal)
	return err
}

// recordsWithSecrets returns the queues of all accounts that have a secret, and all topics and subscriptions.
func recordsWithSecrets(ctx context.Context, a *access.Admin) (found []*catalog.Queue, err error) {
	topology, err := a.Client.CurrentTopology(ctx)
	if err != nil {
		return nil, err
	}
	err = a.Client.EachRecord(ctx, len(topology.ShardVersions), func(record *catalog.Queue) error {
		hasURL := record.Attributes.PushUrl != "" || record.SuspendedURLs.PushUrl != ""
		if record.Attributes.Topic != "" || hasURL || len(secretsOf(record)) > 0 {
			found = append(found, record)
		}
		return nil
	})
	return found, err
}

// secretsOf returns the names of the secrets that a queue or a topic has.
func secretsOf(record *catalog.Queue) (names []string) {
	for _, f := range catalog.Settings() {
		if secret := f.Secret(&record.Attributes); secret != nil && *secret != "" {
			names = append(names, f.Name)
		}
	}
	return names
}

// purgeSubscriptions removes the messages that wait for the subscribers of an account's topics. No client can purge
// them, and they would block new messages. It must come before the account's new data key, because no publish is
// accepted until then. Messages that a key management service encrypts are not lost, and stay.
func purgeSubscriptions(ctx context.Context, a *access.Admin, account string, records []*catalog.Queue) error {
	keys, err := a.Client.DataKeys(ctx, account)
	if err != nil {
		return err
	}
	readable := map[string]bool{} // topics
	var subscriptions []*catalog.Queue
	for _, record := range records {
		switch topic, id := catalog.ParseTopicRecord(record.Name); {
		case record.Account != account || topic == "":
		case id != "":
			subscriptions = append(subscriptions, record)
		default:
			var of struct{ KmsMasterKeyID string }
			readable[topic] = json.Unmarshal([]byte(record.Attributes.Topic), &of) == nil && of.KmsMasterKeyID != "" &&
				slices.ContainsFunc(keys, func(key *catalog.DataKey) bool { return key.KMS == of.KmsMasterKeyID })
		}
	}
	return a.Tell(func(client *partitions.Client) error {
		for _, record := range subscriptions {
			topic, _ := catalog.ParseTopicRecord(record.Name)
			if readable[topic] {
				continue
			}
			bounded, cancel := context.WithTimeout(ctx, access.AdminTimeout)
			err := client.Purge(bounded, record)
			cancel()
			if err != nil && !errors.Is(err, partitions.ErrReplaced) {
				return fmt.Errorf("remove the lost messages of topic %s: %w", topic, err)
			}
		}
		return nil
	})
}

// disableLostKeys disables the access keys whose secrets are lost, and says how to replace each. An owner with two
// active keys could get no other.
func disableLostKeys(ctx context.Context, a *access.Admin, keyring *encryption.Keyring, steps io.Writer) error {
	identities, err := allIdentities(ctx, a)
	if err != nil {
		return err
	}
	for _, i := range identities {
		if i.Key == "" || hasExpired(a, i) {
			continue
		}
		if _, err := keyring.DecryptSecret(i); err == nil {
			continue
		}
		if !i.Disabled {
			next := *i
			next.Disabled = true
			if err := a.Client.SetIdentity(ctx, &next, i.Version); err != nil {
				return err
			}
		}
		step := "chasqui key rotate " + i.Key + " --grace 0s"
		if i.ExpiresMs != 0 {
			step = "create another with chasqui key create, then: chasqui key delete " + i.Key
		}
		owner := catalog.IdentityID{Account: i.Account, User: i.User}
		fmt.Fprintf(steps, "the secret of access key %s of %s is lost: %s\n", i.Key, owner, step)
	}
	return nil
}

func hasExpired(a *access.Admin, key *catalog.Identity) bool {
	return key.ExpiresMs != 0 && key.ExpiresMs <= a.Host.Clock.Now().UnixMilli()
}

// listLostSecrets says how to replace each secret of a queue or a topic that is lost.
func listLostSecrets(ctx context.Context, a *access.Admin, keyring *encryption.Keyring, records []*catalog.Queue,
	steps io.Writer) error {
	keys := encryption.NewDataKeys(a.Host, a.Client, keyring, nil)
	defer keys.Close()
	for _, record := range records {
		_, urlErr := keys.DecryptURL(ctx, record, cmp.Or(record.Attributes.PushUrl, record.SuspendedURLs.PushUrl))
		errs := []error{urlErr, topics.CheckPassword(ctx, keys, record)}
		for _, name := range secretsOf(record) {
			_, err := keys.DecryptSetting(ctx, record, name)
			errs = append(errs, err)
		}
		for _, err := range errs {
			if errors.Is(err, encryption.ErrCannotDecrypt) {
				fmt.Fprintln(steps, err)
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}
