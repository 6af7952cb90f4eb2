package queuefile

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The short form of a policy, such as {send: [orders], consume: [payments]}.

// GrantsPolicy is the name under which a user or a role has the policy of its short form. All lists share one policy,
// so that the removal of a list from the file revokes its permissions.
const GrantsPolicy = "queue-file"

// Grants has the names of queues or topics by verb. A name can contain the wildcard *.
type Grants map[string][]string

// GrantPublish is the verb whose names are those of topics. The others have names of queues.
const GrantPublish = "publish"

// grantKinds say what each verb allows. Frameworks look up a queue and read its attributes before they use it.
var grantKinds = []struct {
	verb, service string
	actions       []string
}{
	{"send", "sqs", []string{"sqs:SendMessage", "sqs:GetQueueUrl", "sqs:GetQueueAttributes"}},
	{"consume", "sqs", []string{
		"sqs:ReceiveMessage", "sqs:DeleteMessage", "sqs:ChangeMessageVisibility", "sqs:GetQueueUrl",
		"sqs:GetQueueAttributes",
	}},
	{GrantPublish, "sns", []string{"sns:Publish"}},
}

func grantVerbs() (verbs []string) {
	for _, kind := range grantKinds {
		verbs = append(verbs, kind.verb)
	}
	return verbs
}

// grantedName is the name of a queue or a topic, or a pattern of such names.
var grantedName = regexp.MustCompile(`^[A-Za-z0-9_*-]{1,256}(\.fifo)?$`)

// grantedNames reads the list of a verb.
func grantedNames(value any) ([]string, error) {
	names, err := listOfNames(value)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !grantedName.MatchString(name) {
			return nil, fmt.Errorf("%q is not a name: write a list such as [orders, \"team-a-*\"]. "+
				"An ARN needs a policy under policies", name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// grantsDocument is the policy of a short form. The Sid of each statement is its verb.
type grantsDocument struct {
	Version   string
	Statement []grantStatement
}

type grantStatement struct {
	Sid, Effect      string
	Action, Resource []string
}

// policy returns the IAM policy with these permissions, or "" if all lists are empty.
func (g Grants) policy() string {
	document := grantsDocument{Version: "2012-10-17"}
	for _, kind := range grantKinds {
		statement := grantStatement{Sid: kind.verb, Effect: "Allow", Action: kind.actions}
		for _, name := range g[kind.verb] {
			statement.Resource = append(statement.Resource, "arn:aws:"+kind.service+":*:"+accountVariable+":"+name)
		}
		if len(statement.Resource) > 0 {
			document.Statement = append(document.Statement, statement)
		}
	}
	if len(document.Statement) == 0 {
		return ""
	}
	text, _ := json.Marshal(document) // it has only strings
	return string(text)
}

// GrantsIn returns the short form of a declared policy, or nil if no short form has exactly this policy.
func GrantsIn(text string) Grants {
	var document grantsDocument
	if json.Unmarshal([]byte(text), &document) != nil {
		return nil
	}
	granted := Grants{}
	for _, statement := range document.Statement {
		for _, arn := range statement.Resource {
			if !grantedName.MatchString(lastPart(arn)) {
				return nil
			}
			granted[statement.Sid] = append(granted[statement.Sid], lastPart(arn))
		}
	}
	if !Same(granted.policy(), text) {
		return nil
	}
	return granted
}

// String returns a text such as "send [mails, orders] and consume [payments]".
func (g Grants) String() string {
	var parts []string
	for _, verb := range grantVerbs() {
		if len(g[verb]) > 0 {
			parts = append(parts, verb+" ["+strings.Join(g[verb], ", ")+"]")
		}
	}
	return strings.Join(parts, " and ")
}
