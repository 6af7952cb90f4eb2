// Package consequence says what a change erases, strands or opens up. It is the only place that decides this:
//
//   - Commands and the web console ask a person before a change that [Consequence.NeedsConfirmation].
//   - A server that starts with a file of queues applies no change that has any consequence, because the file may be
//     outdated, and a server cannot ask for confirmation.
//   - Deletion protection rejects the takes that [ErasesKept], and the changes that catalog.Attributes.ShortenedBy
//     names. That rule is in the catalog, because it is part of a state machine.
//
// The plain API needs no confirmation, as at AWS.
//
// A [Review] reads the facts that it needs through the APIs of SQS and SNS, so it also works against other services.
// A fact that it cannot read is assumed to be the worst.
//
// Every action and every attribute has a row in a table, even if it is harmless, and tests fail for a missing row:
//
//	actions.go    the table of actions, and the rules for purges, takes and deletions
//	queue.go      the table of a queue's attributes, and the rules for its safeguards
//	retention.go  the rules for attributes that delete messages
//	policy.go     the rules for policies and tags
//	topic.go      the tables and rules for topics and subscriptions
//	removed.go    how a topic remembers its removed subscribers
//	facts.go      how a Review reads facts
package consequence

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"chasqui/frontend/peek"
)

// Kind says what a change does.
type Kind int

const (
	// Erases means that stored messages are lost.
	Erases Kind = iota + 1
	// Strands means that later messages do not arrive where they do now, or expire there.
	Strands
	// Widens means that somebody gets access, or that a safeguard ends.
	Widens
)

// Consequence is one effect of a change.
type Consequence struct {
	Kind Kind
	// Text is a sentence without a full stop, such as "this would resume the queue orders". It has no secrets.
	Text string
	// Setting is the attribute or the TagSetting that causes it, and "" if the action itself does.
	Setting string
	// IsIntended says that the effect is the very purpose of the change, as that of a pause is.
	IsIntended bool
	// NeedsAuth says that there is no such effect on a server without authentication.
	NeedsAuth bool
	// IsRejected says that deletion protection rejects the change.
	IsRejected bool
	// MayPass says that the effect is about messages on their way to a subscriber, which may arrive in a moment.
	MayPass bool
}

// NeedsConfirmation reports whether a person who has asked for the change must confirm it.
func (c Consequence) NeedsConfirmation() bool { return c.Kind != Widens && !c.IsIntended }

// Questions returns the distinct texts of the consequences that need a confirmation.
func Questions(all []Consequence) (texts []string) {
	isListed := map[string]bool{}
	for _, c := range all {
		if c.NeedsConfirmation() && !isListed[c.Text] {
			isListed[c.Text] = true
			texts = append(texts, c.Text)
		}
	}
	return texts
}

// TagSetting returns the Consequence.Setting of a tag.
func TagSetting(key string) string { return "tag " + key }

// Change is a request to SQS or SNS.
type Change struct {
	// Action is the name of the action. A SetQueueAttributes may have tags too, if they change in the same step.
	Action string
	// Target is the URL of a queue, or the ARN of a topic or a subscription. For CreateQueue it is the name.
	Target string
	// Attributes are the new values. The value "" resets an attribute. For Subscribe, they include the Endpoint.
	Attributes  map[string]string
	Tags        map[string]string
	RemovedTags []string
	// Before has the attributes that the target shows now. If it is nil, the review reads them. For Subscribe, it has
	// those of the subscription, and is nil if there is none.
	Before map[string]string
	// IsFinal says that a deleted queue cannot be restored.
	IsFinal bool
	// Take is the request of protocol.TakeAction.
	Take *peek.Take
}

// Of returns the consequences of a change. It may be called concurrently.
func (r *Review) Of(ctx context.Context, change Change) []Consequence {
	rule, isClassified := actionRules[change.Action]
	switch {
	case !isClassified:
		return erases("the effect of %s on %s is unknown", change.Action, nameIn(change.Target))
	case rule == nil:
		return nil
	}
	return rule(r, ctx, &change)
}

// Classifies reports whether an action of SQS or SNS has a row in the table of actions.
func Classifies(action string) bool {
	_, ok := actionRules[action]
	return ok
}

func erases(format string, args ...any) []Consequence {
	return []Consequence{{Kind: Erases, Text: fmt.Sprintf(format, args...)}}
}

func strands(format string, args ...any) []Consequence {
	return []Consequence{{Kind: Strands, Text: fmt.Sprintf(format, args...)}}
}

func widens(format string, args ...any) []Consequence {
	return []Consequence{{Kind: Widens, Text: fmt.Sprintf(format, args...)}}
}

func intended(all []Consequence) []Consequence {
	for i := range all {
		all[i].IsIntended = true
	}
	return all
}

func withAuth(all []Consequence) []Consequence {
	for i := range all {
		all[i].NeedsAuth = true
	}
	return all
}

func causedBy(setting string, all []Consequence) []Consequence {
	for i := range all {
		all[i].Setting = setting
	}
	return all
}

// protected returns the consequence of a change that the protection of a queue rejects.
func protected(queue, reason string) []Consequence {
	text := "queue " + queue + " is protected against deletion, and " + reason
	return []Consequence{{Kind: Erases, Text: text, IsRejected: true}}
}

// nameIn returns the last part of a URL or an ARN.
func nameIn(target string) string { return target[strings.LastIndexAny(target, "/:")+1:] }

// count returns a number with a noun.
func count(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// namesShownMax bounds the names in one sentence.
const namesShownMax = 5

// list returns the first distinct names in alphabetical order.
func list(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) > namesShownMax {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namesShownMax], ", "), len(names)-namesShownMax)
	}
	return strings.Join(names, ", ")
}
