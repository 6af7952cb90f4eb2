package topics

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"

	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
)

// severalAttribute sets several attributes of a subscription or of a topic's webhook in one step.
const severalAttribute = "ChasquiAttributes"

// setTogether sets several attributes in one request. If known is false, the caller must set them one by one.
func setTogether(ctx context.Context, changes map[string]string,
	set func(name, value string) error) (known bool, err error) {
	if len(changes) < 2 {
		return false, nil
	}
	text, err := json.Marshal(changes)
	if err == nil {
		err = set(severalAttribute, string(text))
	}
	return !isRefusal(ctx, err) || !access.HasCause(err, access.UnknownAttribute), err // AWS does not know it
}

// changeSubscription gives a subscription other settings, all at once if the service can do that.
func changeSubscription(ctx context.Context, c *access.Connection, present, wanted *Subscription) error {
	is, shall, changes := present.attributes(), wanted.attributes(), map[string]string{}
	// A dead-letter queue comes first, for what the subscriber refuses afterwards. The scope decides what a filter may be.
	order := []string{access.RedrivePolicyAttribute, rawAttribute, scopeAttribute, filterAttribute}
	for _, name := range order {
		if !queuefile.Same(is[name], shall[name]) && (name != scopeAttribute || shall[name] != "") {
			changes[name] = shall[name]
		}
	}
	if scope := changes[scopeAttribute]; scope != "" {
		changes[filterAttribute] = shall[filterAttribute] // so that this is one request where possible
	}
	unchanged := access.AsRead(present.read, order...)
	set := func(name, value string) error { return present.set(ctx, c, name, value, unchanged.InSNS) }
	if known, err := setTogether(ctx, changes, set); known {
		return err
	}
	for _, name := range order {
		value, differs := changes[name]
		if differs && name == scopeAttribute && present.Filter != "" {
			return changeScope(ctx, c, present, is, shall)
		}
		if differs {
			if err := set(name, value); err != nil {
				return err
			}
			unchanged = nil // a service that needs several steps has no preconditions
		}
	}
	return nil
}

// changeScope replaces a filter by one of the other scope, with one attribute in each request. A filter in the wrong
// scope would drop all messages, so the subscription has both filters in between, or none if they are too complex
// together. Ctrl-C does not end the change there.
func changeScope(ctx context.Context, c *access.Connection, one *Subscription, is, shall map[string]string) error {
	if err := ctx.Err(); err != nil {
		return c.Explain("change the subscription of "+one.name(), err)
	}
	ctx = context.WithoutCancel(ctx)
	give := func(settings map[string]string) error {
		if err := one.set(ctx, c, scopeAttribute, settings[scopeAttribute]); err != nil {
			return err
		}
		return one.set(ctx, c, filterAttribute, settings[filterAttribute])
	}
	changed := false
	through := func(filter string) error {
		if err := one.set(ctx, c, filterAttribute, filter); err != nil {
			return err
		}
		changed = true
		return give(shall)
	}
	both := ""
	if !queuefile.Same(shall[filterAttribute], "{}") {
		both = listOf("$or", flatFilter(is[filterAttribute], ""), flatFilter(shall[filterAttribute], ""))
	}
	err := through(both)
	if isRefusal(ctx, err) && access.HasCause(err, access.FilterTooComplex, access.FilterHasManyKeys) {
		err = through("")
	}
	if err == nil || isRefusal(ctx, err) && !changed {
		return err
	}
	if isRefusal(ctx, err) {
		failed := give(is)
		if failed == nil {
			return err
		}
		err = errors.Join(err, failed)
	}
	return fmt.Errorf("%w; the subscription may get messages that do not match its filter until you run the command again",
		err)
}

// set changes an attribute of a subscription, or removes it if the value is "".
func (one *Subscription) set(ctx context.Context, c *access.Connection, name, value string,
	options ...func(*sns.Options)) error {
	request := &sns.SetSubscriptionAttributesInput{SubscriptionArn: &one.ARN, AttributeName: &name}
	switch {
	case value != "":
		request.AttributeValue = &value
	case name == filterAttribute:
		request.AttributeValue = aws.String("{}")
	}
	_, err := c.Topics.SetSubscriptionAttributes(ctx, request, options...)
	return c.Explain("change the subscription of "+one.name(), err)
}

// ChangeTo returns the change that gives a subscription the settings of a declaration.
func (one *Subscription) ChangeTo(next *queuefile.Subscription) consequence.Change {
	wanted := &Subscription{Raw: next.Raw, Filter: next.Filter, DeadLetter: next.DeadLetter}
	if next.OfBody {
		wanted.FilterScope = scopeOfBodies
	}
	return one.changeInto(wanted)
}

// changeInto returns the change that gives a subscription the settings of another one.
func (one *Subscription) changeInto(wanted *Subscription) consequence.Change {
	is, shall := one.attributes(), wanted.attributes()
	change := consequence.Change{
		Action: "SetSubscriptionAttributes", Target: one.ARN, Before: is, Attributes: map[string]string{},
	}
	for _, name := range []string{access.RedrivePolicyAttribute, rawAttribute, scopeAttribute, filterAttribute} {
		if !queuefile.Same(is[name], shall[name]) {
			change.Attributes[name] = shall[name]
		}
	}
	return change
}

// Loses says which settings of a subscription a declaration removes by leaving them out, or returns "".
func (one *Subscription) Loses(next *queuefile.Subscription) string {
	var lost []string
	if one.Raw && !next.Raw {
		lost = append(lost, "raw delivery")
	}
	if one.Filter != "" && next.Filter == "" {
		kind := "the filter "
		if one.FilterScope == scopeOfBodies {
			kind = "the body filter "
		}
		lost = append(lost, kind+one.Filter)
	}
	if one.DeadLetter != "" && next.DeadLetter == "" {
		lost = append(lost, "the dead-letter queue "+access.QueueName(one.DeadLetter))
	}
	if len(lost) == 0 {
		return ""
	}
	return "this removes " + strings.Join(lost, " and ") + " from the subscription of " + one.name()
}
