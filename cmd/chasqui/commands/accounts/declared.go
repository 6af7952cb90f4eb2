package accounts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/policy"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file compares the users and roles of "chasqui queue apply" with their records, and changes the records.

// usualSession is the longest session of a new role whose declaration has none, as for "chasqui role create".
const usualSession = time.Hour

// Declared is a declared user or role, and how its record differs.
type Declared struct {
	Declaration queuefile.Identity
	IsNew       bool
	Changes     []queuefile.Difference
	// Undeclared are the names of the policies that the record keeps, although the declaration lacks them.
	Undeclared []string

	// next is the record as it shall be. It has the Version of the present record.
	next catalog.Identity
	// hasAccount reports whether the cluster has an account that a policy names.
	hasAccount func(account string) (bool, error)
}

// Compare finds out how the users and roles of an account differ from their declarations, and changes nothing. With
// prune, the removal of each undeclared policy is a change.
func Compare(ctx context.Context, g *cli.Global, admin *access.Admin, account string,
	declarations []queuefile.Identity, prune bool) ([]Declared, error) {
	all, err := allIdentities(ctx, admin)
	if err != nil {
		return nil, err
	}
	records := map[catalog.IdentityID]*catalog.Identity{}
	for _, record := range all {
		records[record.IdentityID] = record
	}

	// A trust policy can name a user or a role that the same file creates, so all get their unique IDs first.
	declared, uniqueIDs := make([]Declared, len(declarations)), uniqueIDsOf(all)
	known := identitySetOf(all)
	for i := range declared {
		d, id := &declared[i], catalog.IdentityID{Account: account, User: declarations[i].User}
		if err := known.add(id); err != nil {
			return nil, fmt.Errorf("%s: %w. Nothing was changed", id, err)
		}
		if other, exists := known.namesakeOf(id); exists {
			fmt.Fprintf(g.Stderr, "warning: %s has its own keys and policies, which the declaration of %s does not change\n",
				other, id)
		}
		d.Declaration, d.IsNew = declarations[i], records[id] == nil
		d.hasAccount = known.accountsFor(account)
		switch {
		case !d.IsNew:
			d.next = *records[id]
		case id.Role() != "":
			d.next = catalog.Identity{IdentityID: id, UniqueID: newID(admin.Host.Random, roleIDPrefix)}
			d.next.Trust.MaxSessionMs = usualSession.Milliseconds()
		default:
			d.next = catalog.Identity{IdentityID: id, UniqueID: newID(admin.Host.Random, userIDPrefix)}
		}
		uniqueIDs[id] = d.next.UniqueID
	}
	for i := range declared {
		d := &declared[i]
		if err := d.compare(g, uniqueIDs, prune); err != nil {
			return nil, fmt.Errorf("%s: %w. Nothing was changed", d.next.IdentityID, err)
		}
	}
	return declared, nil
}

// compare makes the next record from the present one, and notes the differences.
func (d *Declared) compare(g *cli.Global, uniqueIDs map[catalog.IdentityID]string, prune bool) error {
	wanted := d.Declaration.InAccount(d.next.Account)
	if err := d.compareTrust(g, &wanted, uniqueIDs); err != nil {
		return err
	}
	if err := d.comparePolicies(g, wanted.Policies, prune); err != nil {
		return err
	}
	tags := map[string]string{}
	maps.Copy(tags, d.next.Tags)
	for _, key := range slices.Sorted(maps.Keys(wanted.Tags)) {
		if present, isTagged := tags[key]; !isTagged || present != wanted.Tags[key] {
			d.note("tag "+key, present, wanted.Tags[key])
			tags[key] = wanted.Tags[key]
		}
	}
	d.next.Tags = tags
	if wanted.Disabled != nil && *wanted.Disabled != d.next.Disabled {
		d.note("disabled", strconv.FormatBool(d.next.Disabled), strconv.FormatBool(*wanted.Disabled))
		d.next.Disabled = *wanted.Disabled
	}
	return (&catalog.Command{Kind: catalog.KindSetIdentity, Identity: d.next}).Validate()
}

func (d *Declared) note(what, from, to string) {
	if d.IsNew {
		from = ""
	}
	d.Changes = append(d.Changes, queuefile.Difference{What: what, From: from, To: to})
}

func (d *Declared) compareTrust(g *cli.Global, wanted *queuefile.Identity,
	uniqueIDs map[catalog.IdentityID]string) error {
	trust := &d.next.Trust
	present := time.Duration(trust.MaxSessionMs) * time.Millisecond
	if wanted.MaxSession != 0 && wanted.MaxSession != present {
		d.note("maxSession", cli.ShortDuration(present), cli.ShortDuration(wanted.MaxSession))
		trust.MaxSessionMs = wanted.MaxSession.Milliseconds()
	}

	text := wanted.TrustPolicy
	if wanted.Issuer != "" {
		built, err := trustPolicy(d.next.Account, wanted.Issuer, wanted.Subjects)
		if err != nil {
			return err
		}
		text = string(built)
	}
	if text == "" && d.IsNew && d.next.Role() != "" {
		return errors.New("a new role needs trust and subjects, or trustPolicy")
	}
	if text == "" {
		return nil
	}
	// The IDs are compared too: the stored policy does not trust a user who was deleted and created again.
	withIDs, err := addUniqueIDs(uniqueIDs, text, trust.Policy)
	if err != nil || queuefile.Same(withIDs, trust.Policy) {
		return err
	}
	if err := checkPolicy(g, policy.OfRole, text, trust.Policy, d.hasAccount); err != nil {
		return err
	}
	d.note("trustPolicy", catalog.PolicyWithUserNames(trust.Policy), text)
	trust.Policy = withIDs
	return nil
}

func (d *Declared) comparePolicies(g *cli.Global, wanted map[string]string, prune bool) error {
	present := d.next.Policies
	d.next.Policies = map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(present)) {
		text, isDeclared := wanted[name]
		if text == "" && (isDeclared || prune) {
			d.Changes = append(d.Changes, queuefile.Difference{
				What: "policy " + name, From: d.shownPolicy(present[name]), IsRemoval: true,
			})
			continue
		}
		if !isDeclared {
			d.Undeclared = append(d.Undeclared, name)
		}
		d.next.Policies[name] = present[name]
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		text := wanted[name]
		if text == "" || queuefile.Same(text, present[name]) {
			continue
		}
		if err := checkPolicyName(name, d.next.Policies); err != nil {
			return err
		}
		if err := checkPolicy(g, policy.OfUser, text, present[name], d.hasAccount); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		d.note("policy "+name, d.shownPolicy(present[name]), d.shownPolicy(text))
		d.next.Policies[name] = text
	}
	return nil
}

// shownPolicy returns the short form of a policy if it has one, and otherwise its text.
func (d *Declared) shownPolicy(text string) string {
	record := catalog.Identity{IdentityID: d.next.IdentityID, Policies: map[string]string{"": text}}
	return cmp.Or(queuefile.GrantsIn(queuefile.DescribeIdentity(&record).Policies[""]).String(), text)
}

// Store writes the record. All changes of one user or role take effect together.
func (d *Declared) Store(ctx context.Context, admin *access.Admin) error {
	ctx, cancel := context.WithTimeout(ctx, access.AdminTimeout)
	defer cancel()
	err := admin.Client.SetIdentity(ctx, &d.next, d.next.Version)
	if d.IsNew && errors.Is(err, metadata.ErrNoSuchIdentity) { // without authentication, an account has no record
		account := &catalog.Identity{IdentityID: catalog.IdentityID{Account: d.next.Account}}
		err = admin.Client.SetIdentity(ctx, account, 0)
		if err == nil || errors.Is(err, metadata.ErrIdentityExists) {
			err = admin.Client.SetIdentity(ctx, &d.next, 0)
		}
	}
	switch {
	case errors.Is(err, metadata.ErrConflict), errors.Is(err, metadata.ErrIdentityExists),
		errors.Is(err, metadata.ErrNoSuchIdentity):
		return errors.New("somebody else has changed it meanwhile: run the command again")
	case errors.Is(err, metadata.ErrUnavailable), errors.Is(err, metadata.ErrUnknownOutcome),
		err != nil && ctx.Err() != nil:
		return cli.Unavailable("%w", err)
	}
	return err
}

// Describe declares the users and roles of an account whose names begin with a prefix.
func Describe(ctx context.Context, admin *access.Admin, account, prefix string) ([]queuefile.Identity, error) {
	all, err := allIdentities(ctx, admin)
	if err != nil {
		return nil, err
	}
	var declarations []queuefile.Identity
	for _, record := range all {
		isUserOrRole := record.Account == account && record.User != "" && record.Key == ""
		if isUserOrRole && strings.HasPrefix(cmp.Or(record.Role(), record.User), prefix) {
			declarations = append(declarations, queuefile.DescribeIdentity(record))
		}
	}
	return declarations, nil
}
