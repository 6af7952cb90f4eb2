package queue

import (
	"bytes"
	"cmp"

	"chasqui/backend/queue/sorted"
	"chasqui/node/msgpack"
)

// A queue can import the messages of a source: a queue in another system (source.go). The source may deliver a message
// several times, so the partition remembers which messages it has fetched. This file has that table.
//
// Every fetched message has a message ID, but two messages can share one, for example two dead letters that were made
// from the same message. So a frontend adds a copy ID (Fetched.CopyID), which is the same only if the source delivers
// the same message again. Messages that were fetched at an older level have no copy ID. The table holds both kinds of
// IDs:
//
//   - If the table has a message's copy ID, the message is a duplicate.
//   - A message that was fetched without a copy ID is known by its message ID alone, so a match of that ID counts as a
//     duplicate. This ends when the source is removed, because a later source may have another message with that ID.
//   - All other message IDs prove no duplicate. They are kept for Fetch.Lookups, which asks whether a message was ever
//     stored.
//
// An ID has a long lifetime (undeletedIDKeepMs) until a frontend reports that the source has deleted the message, and
// then only DeletedIDKeepMs. So the remaining lifetime also shows whether the delete has been reported.

// fetchedID is one entry of the table. It is forgotten at untilMs.
type fetchedID struct {
	untilMs int64
	id      [16]byte
	// withoutCopyID is true for the ID of a message that was fetched without a copy ID. source is then the number of the
	// source that it came from.
	withoutCopyID bool
	source        uint32
}

func compareFetched(a, b *fetchedID) int {
	return cmp.Or(cmp.Compare(a.untilMs, b.untilMs), bytes.Compare(a.id[:], b.id[:]))
}

// fetchedTable holds the IDs of fetched messages. The zero value is an empty table that needs no allocation, because
// few queues have a source.
type fetchedTable struct {
	entries *sorted.Set[fetchedID] // ordered by untilMs
	ids     map[[16]byte]fetchedID
	source  uint32 // the number of the current source
}

// endSource is called when the queue's source is removed. The next source gets a new number, so no message is known by
// its message ID alone any more.
func (t *fetchedTable) endSource() { t.source++ }

// isDuplicate reports whether m has been fetched before.
func (t *fetchedTable) isDuplicate(m *Fetched) bool {
	return t.knownByMessageID(m.MessageID) || (m.hasCopyID() && t.has(m.CopyID))
}

// add remembers m until untilMs. It normally stores both IDs, and only the message ID if m has no copy ID.
//
// A message that was first fetched without a copy ID stays known by its message ID alone. Storing both IDs would
// overwrite that entry, and the message ID would no longer prove a duplicate.
func (t *fetchedTable) add(m *Fetched, untilMs int64) {
	if !m.hasCopyID() || t.knownByMessageID(m.MessageID) {
		t.remember(fetchedID{untilMs: untilMs, id: m.MessageID, withoutCopyID: true, source: t.source})
		return
	}
	t.remember(fetchedID{untilMs: untilMs, id: m.MessageID})
	t.remember(fetchedID{untilMs: untilMs, id: m.CopyID})
}

// knownByMessageID reports whether the entry's message was fetched without a copy ID, and from the current source.
func (entry fetchedID) knownByMessageID(currentSource uint32) bool {
	return entry.withoutCopyID && entry.source == currentSource
}

// knownByMessageID reports whether the table has a message that is known by the message ID id alone.
func (t *fetchedTable) knownByMessageID(id [16]byte) bool {
	entry, ok := t.ids[id]
	return ok && entry.knownByMessageID(t.source)
}

// has reports whether the table has the ID, of any kind and from any source.
func (t *fetchedTable) has(id [16]byte) bool {
	_, ok := t.ids[id]
	return ok
}

// remember stores an entry. It replaces an existing entry with the same ID.
func (t *fetchedTable) remember(entry fetchedID) {
	if t.entries == nil {
		t.entries = new(sorted.New(compareFetched))
		t.ids = map[[16]byte]fetchedID{}
	}
	if old, ok := t.ids[entry.id]; ok {
		t.entries.Delete(old)
	}
	t.entries.ReplaceOrInsert(entry)
	t.ids[entry.id] = entry
}

// markDeleted records that the source has deleted a message. Its ID is then kept for at most DeletedIDKeepMs more. An
// unknown ID is ignored.
func (t *fetchedTable) markDeleted(id [16]byte, nowMs int64) {
	if entry := t.ids[id]; entry.untilMs > nowMs+DeletedIDKeepMs {
		entry.untilMs = nowMs + DeletedIDKeepMs
		t.remember(entry)
	}
}

// makeSpace makes sure that n more IDs fit into the table. If necessary, it forgets IDs that would expire within
// DeletedIDKeepMs, which are those of deleted messages. It returns false if that is not enough.
func (t *fetchedTable) makeSpace(n int, nowMs int64) bool {
	for len(t.ids)+n > FetchedIDsMax {
		if untilMs, _ := t.nextExpiryMs(); untilMs > nowMs+DeletedIDKeepMs {
			return false
		}
		t.forgetFirst()
	}
	return true
}

// forgetFirst removes the entry that expires first.
func (t *fetchedTable) forgetFirst() {
	first, _ := t.entries.Min()
	t.entries.DeleteMin()
	delete(t.ids, first.id)
}

// expire removes the entries that have expired at nowMs.
func (t *fetchedTable) expire(nowMs int64) {
	for {
		untilMs, ok := t.nextExpiryMs()
		if !ok || untilMs > nowMs {
			return
		}
		t.forgetFirst()
	}
}

// nextExpiryMs returns when the next entry expires, or false if the table is empty.
func (t *fetchedTable) nextExpiryMs() (int64, bool) {
	if len(t.ids) == 0 {
		return 0, false
	}
	first, ok := t.entries.Min()
	return first.untilMs, ok
}

// undeleted returns the IDs of the messages whose delete at the source has not been reported. The source may deliver
// these again.
func (t *fetchedTable) undeleted(nowMs int64) (ids [][16]byte) {
	if t.entries == nil {
		return nil
	}
	// An entry that stays for longer than DeletedIDKeepMs has not been through markDeleted.
	t.entries.AscendGreaterOrEqual(fetchedID{untilMs: nowMs + DeletedIDKeepMs + 1}, func(entry fetchedID) bool {
		ids = append(ids, entry.id)
		return true
	})
	return ids
}

// capture returns a copy for a snapshot, which later commands do not change. It lacks the map ids.
func (t *fetchedTable) capture() fetchedTable {
	if t.entries == nil {
		return fetchedTable{}
	}
	return fetchedTable{entries: new(t.entries.Clone()), source: t.source}
}

// write adds the entries to a snapshot. The numbers of sources are left out: it writes only whether a message is known
// by its message ID alone.
func (t *fetchedTable) write(out *chunkWriter) {
	if t.entries == nil {
		return
	}
	for entry := range t.entries.Ascend {
		out.encode(recordFetched, 3, func(w *msgpack.Writer) {
			w.Bytes(entry.id[:])
			w.Int64(entry.untilMs)
			w.Bool(entry.knownByMessageID(t.source))
		})
	}
}

// readFetched reads one entry that write wrote. The table and all its entries get source number 0, so knownByMessageID
// returns the same as before the snapshot.
func (rs *restorer) readFetched(r *msgpack.Reader) {
	var entry fetchedID
	r.BytesInto(entry.id[:])
	entry.untilMs = r.Int64()
	entry.withoutCopyID = r.Bool()
	switch {
	case r.Err() != nil:
	case rs.partition.sourceIDs.has(entry.id):
		r.Fail("fetched message %x comes twice", entry.id)
	default:
		rs.partition.sourceIDs.remember(entry)
	}
}
