package queue

import "chasqui/node/msgpack"

// This file is frozen, and only the encoders and decoders need it. A new field is a row in the table of tags below its
// struct (see msgpack.Tags), and changes nothing here.
//
// Until level 13, a record grew by optional sections of positional values, and only the length of its array says which
// of them it has. These forms remain, because stored data and the last release use them, and because a replayed entry
// must write the same segment as before. An encoder uses the shortest form that has all sections that it needs. The
// longest form of each record has all sections, and ends in the map of tagged fields.

// sections is a set of optional sections. See the encoder of each record for the values in a section.
type sections uint32

const (
	withTags sections = 1 << iota
	withPayer
	withActor
	withKey
	withSize
	withSchedule
	withOrigin
	withLogSeq
	withTrail
	withKeys
	withNoRedrive
	withClaim
	withTasks
	withHeldMs
	withReceivedMs
	withLateness
	withRedrive
	withDelay
	withNames
	withLog
	withPlacement
	withFlow
	withKept

	withAll = ^sections(0)
)

// when returns s if it is needed, and otherwise the empty set.
func (s sections) when(needed bool) sections {
	if needed {
		return s
	}
	return 0
}

// recordForm is one form of a record: the length of its array, and its optional sections.
type recordForm struct {
	values   int
	sections sections
}

func (f recordForm) has(s sections) bool { return f.sections&s == s }

// forms lists the forms of a record by ascending length.
type forms []recordForm

// shortest returns the first form that has the needed sections.
func (all forms) shortest(needed sections) recordForm {
	i := 0
	for !all[i].has(needed) { // the last one has all sections
		i++
	}
	return all[i]
}

func (all forms) valuesMax() int { return all[len(all)-1].values }

// ofLength returns the form with the given number of values, or false if there is none.
func (all forms) ofLength(values int) (recordForm, bool) {
	for _, f := range all {
		if f.values == values {
			return f, true
		}
	}
	return recordForm{}, false
}

// read reads the length of an array, and returns its form.
func (all forms) read(r *msgpack.Reader, record string) recordForm {
	values := r.ArrayLen(all.valuesMax())
	f, ok := all.ofLength(values)
	if !ok {
		r.Fail("%s with %d values", record, values)
	}
	return f
}

// expect fails r unless f is the form that an encoder chooses for what was read. So equal records have equal bytes.
func (f recordForm) expect(r *msgpack.Reader, record string, chosen recordForm) {
	if f != chosen {
		r.Fail("%s with %d values, of which it needs %d", record, f.values, chosen.values)
	}
}

var commandForms = forms{{8, 0}, {9, withPayer}, {10, withPayer | withActor}, {11, withAll}}

func (c *Command) form() recordForm {
	return commandForms.shortest(withPayer.when(c.Payer != "") |
		withActor.when(c.Actor != Actor{}) |
		withTags.when(commandTags.AnySet(c)))
}

var sendForms = forms{
	{8, 0}, {9, withSize}, {10, withKey}, {11, withKey | withSize}, {12, withKey | withSize | withSchedule}, {13, withAll},
}

func (s *Send) form() recordForm {
	return sendForms.shortest(withKey.when(s.DataKey != 0) |
		withSize.when(s.SizeBytes != 0) |
		withSchedule.when(s.Schedule != "") |
		withTags.when(sendTags.AnySet(s)))
}

var receiveForms = forms{
	{3, 0}, {4, withKeys}, {5, withKeys | withNoRedrive}, {6, withKeys | withNoRedrive | withClaim}, {7, withAll},
}

func (r *Receive) form() recordForm {
	return receiveForms.shortest(withKeys.when(len(r.Keys) > 0) |
		withNoRedrive.when(r.NoRedrive) |
		withClaim.when(r.Claim != nil) |
		withTags.when(receiveTags.AnySet(r)))
}

var resultForms = forms{
	{4, 0},
	{5, withTasks},
	{6, withTasks | withKeys},
	{7, withTasks | withKeys | withHeldMs},
	{8, withTasks | withKeys | withHeldMs | withReceivedMs},
	{9, withTasks | withKeys | withHeldMs | withReceivedMs | withLateness},
	{10, withAll},
}

// neededSections returns the sections for which a result has data. A result with Lateness also needs HeldMs, even if
// that is 0, because earlier releases wrote it so.
func (res *Result) neededSections() sections {
	return withTasks.when(len(res.Tasks) > 0) |
		withKeys.when(len(res.MissingKeys) > 0) |
		withHeldMs.when(res.HeldMs > 0) |
		withReceivedMs.when(len(res.Messages) > 0 && res.Messages[0].ReceivedMs != 0) |
		(withHeldMs | withLateness).when(res.Lateness != Lateness{}) |
		withTags.when(res.ResultExtras != ResultExtras{})
}

var deliveredForms = forms{
	{11, 0},
	{12, withKey},
	{13, withOrigin},
	{14, withOrigin | withKey},
	{15, withOrigin | withKey | withLogSeq},
	{16, withOrigin | withKey | withLogSeq | withSize},
	{17, withAll},
}

func (m *Message) form() recordForm {
	return deliveredForms.shortest(withOrigin.when(m.EarlierReceives != 0 || m.SourceARN != "") |
		withKey.when(m.DataKey != 0) |
		withLogSeq.when(m.LogSeq != 0) |
		withSize.when(m.ExpandedBytes != 0) |
		withTags.when(messageTags.AnySet(m)))
}

// storedValuesMax is the longest form of a stored message. The values exclude the kind of the record.
const storedValuesMax = 21

var storedForms = forms{
	{13, 0},
	{14, withKey},
	{15, withKey | withSize},
	{16, withOrigin},
	{17, withOrigin | withKey},
	{18, withOrigin | withKey | withSize},
	{19, withOrigin | withKey | withSize | withLogSeq},
	{20, withOrigin | withKey | withSize | withLogSeq | withTrail},
	{storedValuesMax, withAll},
}

func (m *message) form() recordForm {
	c := m.content
	return storedForms.shortest(withOrigin.when(c.history != nil) |
		withKey.when(c.DataKey != 0) |
		withSize.when(c.SizeBytes != 0) |
		withLogSeq.when(c.fromLog() != nil) |
		withTrail.when(m.trail != nil) |
		withTags.when(c.extras() != Extras{}))
}

// withIdentity has the sections of all settings that have a name.
const withIdentity = withRedrive | withDelay | withNames

var settingsForms = forms{
	{5, 0},
	{6, withDelay},
	{9, withRedrive},
	{10, withRedrive | withDelay},
	{13, withIdentity},
	{16, withIdentity | withPlacement},
	{17, withIdentity | withLog},
	{19, withIdentity | withFlow},
	{20, withIdentity | withLog | withPlacement},
	{22, withIdentity | withPlacement | withFlow},
	{23, withIdentity | withLog | withFlow},
	{26, withIdentity | withLog | withPlacement | withFlow},
	{27, withIdentity | withLog | withPlacement | withFlow | withKept},
	{28, withAll},
}

func (s *Settings) form() recordForm {
	return settingsForms.shortest(withRedrive.when(s.Redrive.MaxReceives > 0) |
		withDelay.when(s.encodedDelayMs() != 0) |
		withNames.when(s.Name != "") |
		withLog.when(s.Log.Queue != 0) |
		withPlacement.when(s.PlacementVersion != 0 || s.AsOf != 0 || len(s.SplitFrom) > 0) |
		withFlow.when(s.Flow != Flow{}) |
		withKept.when(s.KeepDeletedMs != 0) |
		withTags.when(settingsTags.AnySet(s)))
}

// The versions of the command format. A decoder rejects versions that it does not know, because the journal may hold
// entries that a later release wrote.
//
//	version 2   added delivery guarantees and soft deletion
//	version 3   looks the same, but changed the effect of some commands (Command.Legacy)
//	version 4   added data keys
//	version 5   added payers, names in settings, and sizes of messages
const (
	commandVersion            = 5 // the current version
	countedCommandVersion     = 5 // the first version whose commands count for billing
	stableOrderCommandVersion = 3 // the first version whose commands are not Legacy
	oldestCommandVersion      = 1
)

// encodeVersion writes the version of the format. Command.Uncounted is not encoded as a field: such a command is
// written in version 4, the last one without billing counters.
//
// So the real commands of version 4 decode as Uncounted too, which is required. After an upgrade, each replica starts
// from its own snapshot, and replays a different part of the old Raft log. If old commands counted, the replicas would
// get different counts.
func (c *Command) encodeVersion(w *msgpack.Writer) {
	if c.Uncounted {
		w.Uint64(countedCommandVersion - 1)
	} else {
		w.Uint64(commandVersion)
	}
}

func (c *Command) decodeVersion(r *msgpack.Reader) {
	version := r.Uint64()
	if version < oldestCommandVersion || version > commandVersion {
		r.Fail("command of version %d, this program reads versions %d to %d", version, oldestCommandVersion, commandVersion)
	}
	c.Legacy = version < stableOrderCommandVersion
	c.Uncounted = version < countedCommandVersion
}
