package catalog

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/node/msgpack"
)

// This file describes changes of the catalog for the audit trail, much as AWS CloudTrail does. After a command has
// changed something, eventOf builds an Event from it: who did what, from where, and when. audit_trail.go stores the
// events.

const (
	// ActorTextBytesMax bounds each string of an Actor.
	ActorTextBytesMax = 256
	// changedBytesMax bounds each value in Event.Changed, changedNameBytesMax its name, and changedMax the number of
	// values.
	changedBytesMax     = 1024
	changedNameBytesMax = len(policyPrefix) + identityTextBytesMax
	changedMax          = 64

	// policyPrefix comes before the name of a policy in the keys of Event.Changed.
	policyPrefix = "policy."
)

// Actor says who requested a change, and from where. The frontend or the command-line tool fills it in. Only Host is
// set by the metadata service itself. Unknown fields are empty.
type Actor struct {
	// ARN and KeyID name the user and the access key that signed the request.
	ARN, KeyID string
	// Operator is the operating-system user who ran the command-line tool, with the machine: alice@host.
	Operator string
	// Address is the IP address of the frontend's client.
	Address string
	// RequestID is the ID in the frontend's response to the client.
	RequestID string
	// Action is the API action that caused the change. Several actions can lead to the same kind of command.
	Action string
	// Host is the host that sent the change to the metadata service: a frontend, or the machine of an operator.
	Host string
}

func (a *Actor) stringFields() []*string {
	return []*string{&a.ARN, &a.KeyID, &a.Operator, &a.Address, &a.RequestID, &a.Action, &a.Host}
}

// Bounded returns a copy of the actor in which every string is truncated to ActorTextBytesMax, and is valid UTF-8.
func (a Actor) Bounded() *Actor {
	for _, text := range a.stringFields() {
		truncated := (*text)[:min(len(*text), ActorTextBytesMax)]
		*text = strings.ToValidUTF8(truncated, "")
	}
	return &a
}

func (a *Actor) validate() error {
	for _, text := range a.stringFields() {
		if len(*text) > ActorTextBytesMax {
			return fmt.Errorf("the actor has a text of %d bytes, at most %d", len(*text), ActorTextBytesMax)
		}
	}
	return nil
}

// Fields implements msgpack.Record.
func (a *Actor) Fields(f *msgpack.Fields) {
	texts := a.stringFields()
	f.Begin(len(texts))
	for _, text := range texts {
		f.String(text, ActorTextBytesMax)
	}
}

// Event is the audit record of one change.
type Event struct {
	// Number is the catalog's version after the change. If the catalog is split into shards, the high bits are the number
	// of the shard. So Number is unique, and grows within a shard.
	Number uint64
	// TimeMs is the time of the change in milliseconds since 1970.
	TimeMs int64
	// Name is the name of the action, as AWS calls it if AWS has such an action.
	Name string
	// Queue is the name of the changed queue, or "". IdentityID is the changed account, user or access key. In an event
	// about a queue, it has only the queue's account.
	Queue string
	IdentityID
	// Changed has the new values by name. A long value is replaced by its size and hash. Secrets are never included,
	// but URLs may have tokens: see ShownChanges.
	Changed map[string]string
	Actor   Actor
}

// Fields implements msgpack.Record.
func (e *Event) Fields(f *msgpack.Fields) {
	f.Begin(9)
	f.Uint64(&e.Number)
	f.Int64(&e.TimeMs)
	f.String(&e.Name, ActorTextBytesMax)
	f.String(&e.Account, AccountBytesMax)
	f.String(&e.Queue, NameBytesMax)
	f.String(&e.User, UserBytesMax)
	f.String(&e.Key, KeyBytesMax)
	stringMap(f, &e.Changed, changedMax, changedNameBytesMax, changedBytesMax)
	f.Record(&e.Actor)
}

// The names of the events that put a backend host, or a cell (a group of backend hosts), into each state.
var (
	hostEventNames = map[State]string{
		Serving: "UndrainHost", Drained: "DrainHost", Leaving: "RemoveHost", Removed: "ForgetHost",
	}
	cellEventNames = map[CellState]string{
		CellOpen: "OpenCell", CellClosed: "CloseCell", CellEvacuating: "EvacuateCell", CellRemoved: "RemoveCell",
	}
)

// eventOf describes the change that a command has just made. If the command has changed an identity, the parameter
// before is the identity's previous record. Otherwise it is nil.
//
// Changes that belong to no customer's account, such as those of hosts, are recorded under operatorsAccount.
func (c *Catalog) eventOf(command *Command, before *Identity) *Event {
	e := &Event{
		Number:  uint64(c.shard)<<ShardBits | c.lastVersion,
		TimeMs:  c.nowMs,
		Queue:   command.Name,
		Changed: map[string]string{},
		Actor:   *command.Actor,
	}
	switch command.Kind {
	case KindSetIdentity, KindDeleteIdentity:
		e.IdentityID = command.Identity.IdentityID
		e.describeIdentity(command, before)
	case KindSetDataKey: // a key that encrypts messages
		e.Account = command.DataKey.Account
		e.Name = "CreateDataKey"
		if command.replacesRecord() {
			e.Name = "WrapDataKey"
		}
		if command.DataKey.KMS != "" {
			e.set("kms", command.DataKey.KMS)
		}
	case KindInviteHost, KindJoinHost, KindRevokeHost:
		e.describeHostKey(command)
	case KindSetVIPs:
		e.describeVIPs(command)
	case KindNoteBackup:
		e.describeBackup(&command.Note)
	case KindSetHostState:
		e.Account = operatorsAccount
		e.Name = hostEventNames[command.HostState.State]
		e.set("host", command.HostState.HostID)
	case KindChangeCell:
		e.Account = operatorsAccount
		e.Name = cellEventNames[command.CellChange.To]
		e.set("cell", command.CellChange.ID)
		if command.CellChange.grows() {
			e.Name = "GrowCell"
			e.set("slots", strconv.Itoa(int(command.CellChange.TotalSlots)))
		}
	case KindBeginMigration, KindGrowQueue:
		e.Account = command.Migration.Account
		e.Queue = command.Migration.Name
		e.describeQueue(command)
		e.set("partition", strconv.Itoa(int(command.Migration.Partition)))
		e.set("slot", strconv.Itoa(int(command.Migration.To)))
	default:
		e.Account = command.Account
		e.describeQueue(command)
	}
	e.truncateChanged()
	return e
}

// truncateChanged keeps Changed within changedMax values, because a larger event cannot be decoded. The first names in
// alphabetical order stay, and the value "omitted" counts the others.
func (e *Event) truncateChanged() {
	if len(e.Changed) <= changedMax {
		return
	}
	omitted := slices.Sorted(maps.Keys(e.Changed))[changedMax-1:]
	for _, name := range omitted {
		delete(e.Changed, name)
	}
	e.set("omitted", strconv.Itoa(len(omitted)))
}

// describeQueue sets the name and the changed values for a command about a queue.
func (e *Event) describeQueue(command *Command) {
	switch command.Kind {
	case KindCreateQueue, KindImportQueue:
		e.Name = "CreateQueue"
	case KindFinishImport:
		e.Name = "OpenRestoredQueue"
	case KindSetAttributes:
		e.Name = "SetQueueAttributes"
		if e.Actor.Action != "" {
			e.Name = e.Actor.Action // for example TagQueue or AddPermission, which use the same kind
		}
	case KindDeleteQueue:
		e.Name = "DeleteQueue"
		e.set("restorableSeconds", strconv.FormatInt(command.Deletion.RestoreMs/1000, 10))
		if command.Deletion.Force {
			e.set("force", "true")
		}
	case KindMarkPurged:
		e.Name = "PurgeQueue"
		if command.withdrawsPurge() {
			e.Name = "WithdrawPurge"
		}
	case KindNoteRemoval:
		e.Name, e.Changed = command.Removal.Describe()
	case KindRestoreQueue:
		e.Name = "RestoreQueue"
	case KindBeginMigration:
		e.Name = "MigratePartition"
	case KindGrowQueue:
		e.Name = "AddPartition"
	default:
		e.Name = fmt.Sprintf("change of kind %d", command.Kind)
	}
	if BelongsToTopic(command.Name) && e.Actor.Action != "" {
		e.Name = e.Actor.Action // SNS topics are stored as queues, but the event must name the SNS action
	}
	// Add the attributes that the command sets. format hides the values of secrets.
	for i := range attributeTable {
		if attr := &attributeTable[i]; command.Patch.has(attr.Name) {
			e.set(attr.Name, attr.format(&command.Patch.Values))
		}
	}
	e.setTags(command.Tags)
	if len(command.RemoveTags) > 0 {
		e.set("tagKeys", strings.Join(command.RemoveTags, ","))
	}
}

// describeIdentity sets the name and the changed values for a command about an identity. The parameter before is the
// previous record, or nil if the identity is new.
func (e *Event) describeIdentity(command *Command, before *Identity) {
	noun := "Account"
	switch {
	case e.Key != "":
		noun = "AccessKey"
	case e.Role() != "":
		noun = "Role"
	case e.User != "":
		noun = "User"
	}
	if command.Kind == KindDeleteIdentity {
		e.Name = "Delete" + noun
		return
	}
	next := &command.Identity
	e.Name = "Update" + noun
	if before == nil {
		e.Name = "Create" + noun
		before = new(Identity)
	}
	e.setIdentityFields(next, before)

	// Some changes give the event a more specific name.
	if next.Trust.Epoch != before.Trust.Epoch { // a new epoch revokes the sessions of a role
		e.Name = "RevokeSessions"
	}
	// The two loops go over maps, in random order. The state machine stays deterministic, because their outcome does not
	// depend on the order.
	for name := range before.Policies {
		if _, kept := next.Policies[name]; !kept {
			e.Name = "Delete" + noun + "Policy"
			e.set(policyPrefix+name, "")
		}
	}
	for name, text := range next.Policies {
		if oldText, ok := before.Policies[name]; !ok || oldText != text {
			if e.Name != "Create"+noun {
				e.Name = "Put" + noun + "Policy"
			}
			e.set(policyPrefix+name, text)
		}
	}
}

// setIdentityFields adds the fields that differ between two records of an identity, except for its policies.
func (e *Event) setIdentityFields(next, before *Identity) {
	if next.Disabled != before.Disabled {
		status := "Active"
		if next.Disabled {
			status = "Inactive"
		}
		e.set("status", status)
	}
	setIfChanged := func(name, value, oldValue string) {
		if value != oldValue {
			e.set(name, value)
		}
	}
	setIfChanged("name", next.Name, before.Name)
	setIfChanged("organisation", next.Organisation, before.Organisation)
	setIfChanged("expires", formatTime(next.ExpiresMs), formatTime(before.ExpiresMs))
	setIfChanged("rate", formatLimit(next.Limits.Rate), formatLimit(before.Limits.Rate))
	setIfChanged("queueRate", formatLimit(next.Limits.QueueRate), formatLimit(before.Limits.QueueRate))
	setIfChanged("trustPolicy", PolicyWithUserNames(next.Trust.Policy), PolicyWithUserNames(before.Trust.Policy))
	setIfChanged("maxSessionSeconds", formatSeconds(next.Trust.MaxSessionMs), formatSeconds(before.Trust.MaxSessionMs))
	e.setCaps(&next.Caps, &before.Caps)
	if !maps.Equal(next.Tags, before.Tags) {
		e.setTags(next.Tags)
	}
}

// set adds a new value to Changed.
func (e *Event) set(name, value string) {
	if len(value) > changedBytesMax {
		value = fmt.Sprintf("%d bytes with the SHA-256 %x", len(value), sha256.Sum256([]byte(value)))
	}
	e.Changed[name] = value
}

func (e *Event) setTags(tags map[string]string) {
	var all []string
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		all = append(all, key+"="+tags[key])
	}
	if len(all) > 0 {
		e.set("tags", strings.Join(all, ","))
	}
}

// formatLimit returns a rate limit or a quota as a decimal number, or "" if there is none.
func formatLimit(limit uint64) string {
	if limit == 0 {
		return ""
	}
	return strconv.FormatUint(limit, 10)
}

// formatSeconds returns a number of milliseconds in seconds, or "" if it is 0.
func formatSeconds(ms int64) string {
	if ms == 0 {
		return ""
	}
	return strconv.FormatInt(ms/1000, 10)
}

// formatTime formats a time in milliseconds since 1970 as in RFC 3339, or returns "" if it is 0.
func formatTime(ms int64) string {
	if ms == 0 {
		return ""
	}
	return time.UnixMilli(ms).UTC().Format(time.RFC3339)
}
