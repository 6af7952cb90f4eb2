package queuefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/policy"
	"chasqui/metadata/catalog"
)

// The names below which a file declares its users and its roles.
const (
	UserSection = "users"
	RoleSection = "roles"
)

// Identity is a declared user or role. What it does not mention keeps its value.
type Identity struct {
	// User is the name of a user, or catalog.RoleUser of that of a role.
	User string
	// Policies has compact JSON by name. "" declares that there is no policy of that name.
	Policies map[string]string
	Tags     map[string]string
	Disabled *bool

	// A role trusts either the Subjects of an Issuer of tokens, or those whom its TrustPolicy names.
	Issuer      string
	Subjects    []string
	TrustPolicy string
	MaxSession  time.Duration
}

// Section returns the section that declares the identity, and its name there.
func (i *Identity) Section() (section, name string) {
	if role := (catalog.IdentityID{User: i.User}).Role(); role != "" {
		return RoleSection, role
	}
	return UserSection, i.User
}

// InAccount returns the declaration for an identity of an account.
func (i Identity) InAccount(account string) Identity { return i.withAccount(accountVariable, account) }

func (i Identity) withAccount(old, account string) Identity {
	i.Policies = inAccount(i.Policies, old, account)
	i.TrustPolicy = inAccount(map[string]string{"": i.TrustPolicy}, old, account)[""]
	return i
}

// sampleAccount takes the place of the account while a declaration is validated without a server.
const sampleAccount = "000000000000"

// declaredIdentities reads the section of users or that of roles.
func declaredIdentities(section string, value any) (identities []Identity, err error) {
	declared, isMap := value.(map[string]any)
	if !isMap && value != nil {
		return nil, errors.New("expected a mapping from names to settings, such as shop: {send: [orders]}")
	}
	return readEach(declared, func(name string, value any) (*Identity, error) {
		return declaredIdentity(section, name, value)
	})
}

func declaredIdentity(section, name string, value any) (*Identity, error) {
	settings, isMap := value.(map[string]any)
	if !isMap && value != nil {
		return nil, errors.New("write one setting on each line, such as send: [orders]")
	}
	if name == "" || strings.Contains(name, "/") {
		return nil, errors.New("a name must not be empty, or contain a slash")
	}
	i := &Identity{User: name, Policies: map[string]string{}}
	names := append(grantVerbs(), "policies", "tags", "disabled")
	if section == RoleSection {
		i.User = catalog.RoleUser(name)
		names = append(names, "trust", "subjects", "trustPolicy", "maxSession")
	}
	granted := Grants{}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		var err error
		switch {
		case !slices.Contains(names, key):
			err = errNoSetting(section, key, names)
		case settings[key] == nil:
			err = errNoValue
		case slices.Contains(grantVerbs(), key):
			granted[key], err = grantedNames(settings[key])
		default:
			err = i.set(key, settings[key])
		}
		if err != nil {
			return nil, below(key, err)
		}
	}
	if _, isTaken := i.Policies[GrantsPolicy]; isTaken && len(granted) > 0 {
		err := errors.New("send, consume and publish are stored under this name: choose another one")
		return nil, below("policies", below(GrantsPolicy, err))
	}
	if len(granted) > 0 {
		i.Policies[GrantsPolicy] = granted.policy()
	}
	return i, i.check()
}

// errNoSetting says that a user or a role has no such setting. It does not repeat the value, which may be a secret.
func errNoSetting(section, key string, names []string) error {
	isIn := func(word string) bool { return strings.Contains(strings.ToLower(key), word) }
	if slices.ContainsFunc([]string{"key", "secret", "password"}, isIn) {
		return errors.New("access keys do not belong in this file: create them with chasqui key create")
	}
	return fmt.Errorf("%s have no such setting%s", section, hint(key, names))
}

func (i *Identity) set(key string, value any) (err error) {
	switch key {
	case "policies":
		i.Policies, err = declaredPolicies(value)
	case "tags":
		i.Tags, err = tags(value)
	case "disabled":
		disabled, isValid := yesOrNo(value)
		if !isValid {
			return fmt.Errorf("must be true or false, not %v", value)
		}
		i.Disabled = &disabled
	case "trust":
		i.Issuer, _ = value.(string)
		if i.Issuer == "" {
			return errors.New("give kubernetes, github, gitlab or the URL of an issuer. A policy belongs under trustPolicy")
		}
	case "subjects":
		i.Subjects, err = listOfNames(value)
	case "trustPolicy":
		i.TrustPolicy, err = declaredPolicy(value, policy.OfRole)
	case "maxSession":
		i.MaxSession, err = cli.ParseDuration(written(value))
		if err == nil && (i.MaxSession < catalog.SessionMin || i.MaxSession > catalog.SessionMax) {
			return fmt.Errorf("must be between %s and %s, not %v", cli.ShortDuration(catalog.SessionMin),
				cli.ShortDuration(catalog.SessionMax), value)
		}
	}
	return err
}

// listOfNames reads a list of texts. A single one needs no brackets.
func listOfNames(value any) ([]string, error) {
	list, isList := value.([]any)
	if !isList {
		list = []any{value}
	}
	names := make([]string, len(list))
	for i, item := range list {
		names[i], _ = item.(string)
		if names[i] == "" {
			return nil, errors.New("give a list of names, such as [orders, payments]")
		}
	}
	return names, nil
}

func declaredPolicies(value any) (map[string]string, error) {
	declared, isMap := value.(map[string]any)
	if !isMap || declared["Statement"] != nil {
		return nil, errors.New("give the name of each policy, a colon, and its document, as in admin: {Statement: [...]}")
	}
	policies := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if name == "" {
			return nil, errors.New("a policy has no name")
		}
		text, err := declaredPolicy(declared[name], policy.OfUser)
		if err != nil {
			return nil, below(name, err)
		}
		policies[name] = text
	}
	return policies, nil
}

// declaredPolicy reads an IAM policy, in YAML or as a JSON text, and returns it as compact JSON.
func declaredPolicy(value any, kind policy.Kind) (string, error) {
	text, err := anyText(value)
	if err != nil {
		return "", err
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, []byte(text)); err != nil {
		return "", fmt.Errorf("expected a policy document, in YAML or JSON: %w", err)
	}
	if _, err := policy.Parse(strings.ReplaceAll(text, accountVariable, sampleAccount), kind); err != nil {
		return "", err
	}
	return compact.String(), nil
}

// check returns an error if the settings do not fit together, or if no user or role can have the name.
func (i *Identity) check() error {
	switch {
	case i.TrustPolicy != "" && (i.Issuer != "" || len(i.Subjects) > 0):
		return errors.New("give either trust and subjects, or trustPolicy")
	case (i.Issuer == "") != (len(i.Subjects) == 0):
		return errors.New("trust and subjects belong together, as in {trust: kubernetes, " +
			"subjects: [\"system:serviceaccount:shop:orders\"]}")
	}
	record := catalog.Identity{IdentityID: catalog.IdentityID{Account: sampleAccount, User: i.User}}
	if record.Role() != "" { // the other fields are validated when the present record is known
		record.Trust = catalog.Trust{Policy: "{}", MaxSessionMs: catalog.SessionMax.Milliseconds()}
	}
	return (&catalog.Command{Kind: catalog.KindSetIdentity, Identity: record}).Validate()
}

// checkIdentities returns an error if several files declare the same user or role. Each apply would set one
// declaration after the other.
func checkIdentities(identities []Identity) error {
	isDeclared := map[string]bool{}
	for i := range identities {
		if isDeclared[identities[i].User] {
			section, name := identities[i].Section()
			return fmt.Errorf("%s: %s is declared twice", section, name)
		}
		isDeclared[identities[i].User] = true
	}
	return nil
}

// DescribeIdentity declares a user or a role like the one of a record.
func DescribeIdentity(record *catalog.Identity) Identity {
	i := Identity{
		User: record.User, Policies: record.Policies, Tags: record.Tags,
		TrustPolicy: catalog.PolicyWithUserNames(record.Trust.Policy),
		MaxSession:  time.Duration(record.Trust.MaxSessionMs) * time.Millisecond,
	}
	if record.Disabled {
		i.Disabled = new(true)
	}
	return i.withAccount(record.Account, accountVariable)
}

// content returns the declaration as names and values.
func (i *Identity) content() map[string]any {
	declared, policies := map[string]any{}, map[string]any{}
	for name, text := range i.Policies {
		granted := GrantsIn(text)
		if name != GrantsPolicy || granted == nil {
			policies[name] = readable(text)
			continue
		}
		for verb, names := range granted {
			declared[verb] = listOnOneLine(names)
		}
	}
	if len(policies) > 0 {
		declared["policies"] = policies
	}
	if len(i.Tags) > 0 {
		declared["tags"] = i.Tags
	}
	if i.Disabled != nil {
		declared["disabled"] = *i.Disabled
	}
	if i.TrustPolicy != "" {
		declared["trustPolicy"] = readable(i.TrustPolicy)
	}
	if i.MaxSession != 0 {
		declared["maxSession"] = cli.ShortDuration(i.MaxSession)
	}
	return declared
}
