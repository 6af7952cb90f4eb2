package accounts

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chasqui/metadata/catalog"
)

// In IAM, names of users, roles and their policies that differ only in letter case are the same name. Here they would
// be two records, and a change of one would leave the permissions of the other. So commands create no such pair. The
// catalog allows it, because earlier releases have stored such pairs, and their backups must restore.

// identitySet has the accounts, users and roles of a cluster, and those that a command is about to create.
type identitySet map[catalog.IdentityID][]catalog.IdentityID

func identitySetOf(all []*catalog.Identity) identitySet {
	set := identitySet{}
	for _, record := range all {
		set.insert(record.IdentityID)
	}
	return set
}

func foldedID(id catalog.IdentityID) catalog.IdentityID {
	id.User = strings.ToLower(id.User)
	return id
}

func (s identitySet) insert(id catalog.IdentityID) { s[foldedID(id)] = append(s[foldedID(id)], id) }

// add adds an identity unless the set has it. It rejects a new name that differs from another only in case.
func (s identitySet) add(id catalog.IdentityID) error {
	spellings := s[foldedID(id)]
	switch {
	case slices.Contains(spellings, id):
	case len(spellings) > 0 && id.Key == "":
		return fmt.Errorf("its name differs only in letter case from that of %s: use that spelling, or another name",
			spellings[0])
	default:
		s.insert(id)
	}
	return nil
}

// namesakeOf returns another identity whose name differs from that of id only in case.
func (s identitySet) namesakeOf(id catalog.IdentityID) (catalog.IdentityID, bool) {
	for _, other := range s[foldedID(id)] {
		if other != id {
			return other, true
		}
	}
	return catalog.IdentityID{}, false
}

// accountsFor returns the argument of policy.Policy.CheckAccounts for a policy in an account. That account may have no
// record yet.
func (s identitySet) accountsFor(owner string) func(account string) (bool, error) {
	return func(account string) (bool, error) {
		return account == owner || len(s[catalog.IdentityID{Account: account}]) > 0, nil
	}
}

// checkPolicyName rejects the name of a new policy if it differs from that of a present one only in case.
func checkPolicyName(name string, present map[string]string) error {
	if _, exists := present[name]; exists {
		return nil
	}
	for _, other := range slices.Sorted(maps.Keys(present)) {
		if strings.EqualFold(name, other) {
			return fmt.Errorf("the name %s differs only in letter case from that of the policy %s: use that spelling, "+
				"or another name", name, other)
		}
	}
	return nil
}
