package status

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend"
	"chasqui/frontend/policy"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/rpc"
)

// A new version may reject a setting that an earlier version has stored. The stored setting still works, and a restore
// of a backup brings it back. The command therefore reads all records and lists such settings, even unused ones.

// outdatedShown is the number of outdated settings in the text output.
const outdatedShown = 20

// outdatedReport names a stored setting that would be refused today.
type outdatedReport struct {
	Account string `json:"account"`
	// Subject is a kind and a name, such as "queue orders" or "role deploy".
	Subject string `json:"subject"`
	// Setting is an attribute of a queue or a topic, "trust policy", or "policy" and a name.
	Setting string `json:"setting"`
	Text    string `json:"text"`
}

// recordRule checks one attribute in the record of a queue, a topic or a subscription. refusal returns nil if the
// stored value is still valid.
type recordRule struct {
	attribute string
	refusal   func(*catalog.Queue) error
}

// recordRules returns the rules that stored records may break. A rule sees each record once, so it may keep state.
// Without accounts, frontends accept any policy.
func recordRules(accounts accountSet) []recordRule {
	rules := []recordRule{{"ChasquiSourceUrl", catalog.NewSourceValidator()}}
	if len(accounts) > 0 {
		rules = append(rules, recordRule{"Policy", func(record *catalog.Queue) error {
			return frontend.PolicyDefect(record, accounts.has)
		}})
	}
	return rules
}

// accountSet has the numbers of a cluster's accounts.
type accountSet map[string]bool

func (a accountSet) has(account string) (bool, error) { return a[account], nil }

// defectOf returns why a stored policy of a user or a role does not apply as it is written, or nil.
func (a accountSet) defectOf(text string, kind policy.Kind) error {
	stored := policy.Load(text, kind)
	return cmp.Or(stored.Defect(), stored.CheckAccounts(a.has))
}

// askSettings looks for stored settings that would be refused today.
func (c *Command) askSettings(host node.Host, service *metadata.Client, r *Report) {
	ctx, cancel := context.WithTimeout(host.Tasks.Context(), c.Timeout)
	defer cancel()
	identities, err := metadata.Identities(ctx, service)
	if err == nil {
		accounts := accountSet{}
		for _, identity := range identities {
			accounts[identity.Account] = true
		}
		for _, identity := range identities {
			r.checkIdentity(identity, accounts)
		}
		rules := recordRules(accounts)
		err = access.EachRecord(ctx, service, func(record *catalog.Queue) { r.checkRecord(record, rules) })
	}
	switch {
	case err == nil:
	case ctx.Err() != nil:
		r.OutdatedNote = fmt.Sprintf("Not all stored settings were checked within the --timeout of %v.", c.Timeout)
	default:
		r.OutdatedNote = "Not all stored settings were checked: " + rpc.Reason(err)
	}
}

func (r *Report) checkIdentity(i *catalog.Identity, accounts accountSet) {
	subject := "user " + i.User
	if i.Role() != "" {
		subject = "role " + i.Role()
		r.addOutdated(i.Account, subject, "trust policy", accounts.defectOf(i.Trust.Policy, policy.OfRole))
	}
	for _, name := range slices.Sorted(maps.Keys(i.Policies)) {
		r.addOutdated(i.Account, subject, "policy "+name, accounts.defectOf(i.Policies[name], policy.OfUser))
	}
}

func (r *Report) checkRecord(record *catalog.Queue, rules []recordRule) {
	subject := catalog.DisplayName(record.Name)
	if subject == record.Name {
		subject = "queue " + subject
	}
	for _, rule := range rules {
		r.addOutdated(record.Account, subject, rule.attribute, rule.refusal(record))
	}
}

func (r *Report) addOutdated(account, subject, setting string, refusal error) {
	if refusal != nil {
		r.Outdated = append(r.Outdated, outdatedReport{account, subject, setting, refusal.Error()})
	}
}

// outdated renders the outdated settings.
func (r *Report) outdated() string {
	var text strings.Builder
	if len(r.Outdated) > 0 {
		text.WriteString("\nSTORED SETTINGS THAT WOULD BE REJECTED TODAY, OR HAVE NO EFFECT\n")
	}
	for _, one := range r.Outdated[:min(len(r.Outdated), outdatedShown)] {
		fmt.Fprintf(&text, "%s of account %s, %s: %s\n", one.Subject, one.Account, one.Setting, one.Text)
	}
	if more := len(r.Outdated) - outdatedShown; more > 0 {
		fmt.Fprintf(&text, "and %d more, which -o json shows\n", more)
	}
	if r.OutdatedNote != "" {
		fmt.Fprintf(&text, "\n%s\n", r.OutdatedNote)
	}
	return text.String()
}
