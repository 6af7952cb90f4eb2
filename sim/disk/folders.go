package disk

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"chasqui/node/replicas"
)

// Decay says what RotFolders does to the first of two disks. The journal of the second one loses single entries, or
// only the headers of frames.
type Decay int64

// The kinds of decay.
const (
	DecayEntries   Decay = iota // single entries of the journal are lost
	DecayFrames                 // whole frames of the journal are lost
	DecaySnapshots              // all snapshots of one replica are damaged or gone
	DecayHeaders                // the headers of all segments of the journal are damaged, so nothing of it can be read
	DecayRuns                   // like DecayEntries, and parts of long backlogs are damaged too
	Decays
)

// The format of a journal, as node/wal/frame.go and segment.go draw it. Released versions have stored it.
const (
	blockBytes, framesStart             = 4096, 3 * blockBytes
	frameHeaderBytes, recordHeaderBytes = 48, 40
	segmentHeaderBytes                  = 44
	kindEntry, kindHardState            = 1, 2
	kindRelocated                       = 6
)

const (
	// decaysMax is at how many places a journal rots at most.
	decaysMax = 6
	// Most places are among the lateFrames last ones: a snapshot covers earlier ones, and all hosts have them.
	lateFrames = 60
)

// entryKey is the same for all copies of a log entry. The numbers of replicas may differ between hosts.
type entryKey struct {
	index, term uint64
	sum         uint32
}

// storedEntry is a log entry in a journal.
type storedEntry struct {
	entryKey
	group          uint32
	offset, length int64 // of its data
	// follows says that the record before it in its group is the entry before it. Only then does its header alone show
	// what was lost.
	follows bool
}

// storedFrame is one write to a journal.
type storedFrame struct {
	file           string
	offset, length int64
	entries        []storedEntry
}

// frames returns the frames of the journal, in order. The last one may be torn.
func (d *Disk) frames() (all []storedFrame) {
	last, number := map[uint32]uint64{}, binary.LittleEndian
	for _, file := range d.stored.Files() {
		var segment uint64
		if _, err := fmt.Sscanf(file.Name, journalFolder+"/seg-%d.wal", &segment); err != nil {
			continue
		}
		content := d.content(file.Name)
		for at := int64(framesStart); at+frameHeaderBytes <= file.Size; {
			head := content[at:]
			f := storedFrame{file: file.Name, offset: at, length: frameHeaderBytes + int64(number.Uint32(head[36:]))}
			end := at + f.length
			if string(head[:4]) != "CHQF" || number.Uint64(head[8:]) != segment || end > file.Size {
				break
			}
			for at += frameHeaderBytes; at+recordHeaderBytes <= end; {
				record := content[at:]
				e := storedEntry{entryKey: entryKey{index: number.Uint64(record[8:]), term: number.Uint64(record[16:])},
					group: number.Uint32(record[4:]), offset: at + recordHeaderBytes, length: int64(number.Uint32(record[32:]))}
				at = min(end, e.offset+e.length)
				e.sum = crc32.ChecksumIEEE(content[e.offset:at])
				switch record[0] {
				case kindEntry:
					e.follows, last[e.group] = e.index > 1 && last[e.group] == e.index-1, e.index
					f.entries = append(f.entries, e)
				case kindRelocated:
					f.entries = append(f.entries, e)
				case kindHardState:
				default:
					delete(last, e.group)
				}
			}
			all, at = append(all, f), (end+blockBytes-1)/blockBytes*blockBytes
		}
	}
	return all
}

func (d *Disk) content(name string) []byte {
	content, err := d.stored.Contents(name)
	if err != nil {
		panic(fmt.Sprintf("disk: %s is listed and cannot be read: %v", name, err))
	}
	return content
}

// decay is the damage to one of two disks.
type decay struct {
	*Disk
	rng    *rand.Rand
	frames []storedFrame     // without the last one
	whole  map[entryKey]bool // the entries of raft that it can still give to the other disk
	other  *decay
	// leaderless lets it lose entries of queues without a leader. Each host has other entries there, so only one may.
	leaderless bool
}

// RotFolders damages the data of two hosts that are down, so that the journal of the second one is certainly refused.
// No log entry is lost on both. It is false, and changes nothing, if a journal is too short.
func RotFolders(rng *rand.Rand, first, second *Disk, how Decay) bool {
	both := [2]*decay{{Disk: first, leaderless: true}, {Disk: second}}
	for i, d := range both {
		frames := d.Disk.frames()
		if len(frames) < 4 {
			return false
		}
		d.rng, d.frames, d.whole, d.other = rng, frames[:len(frames)-1], map[entryKey]bool{}, both[1-i]
		for _, f := range d.frames {
			for _, e := range f.entries {
				d.whole[e.entryKey] = e.group < replicas.FirstNonRaftLog
			}
		}
	}
	switch d := both[0]; {
	case how == DecayHeaders:
		d.rotHeaders()
	case how == DecaySnapshots && d.rotSnapshots():
	default:
		d.rotJournal(how == DecayFrames)
	}
	both[0].rotLeaderless()
	if how == DecayRuns {
		both[0].rotRuns()
	}
	both[1].rotJournal(false)
	return true
}

// flip changes one byte of a range.
func (d *decay) flip(file string, offset, length int64) {
	offset += d.rng.Int64N(length)
	d.overwrite(Damage{Kind: DamageRot, File: file, Offset: offset, Length: 1},
		[]byte{d.content(file)[offset] ^ byte(1+d.rng.IntN(255))})
}

// needed reports whether the disk must keep an entry.
func (d *decay) needed(e storedEntry) bool {
	if e.group >= replicas.FirstNonRaftLog {
		return !d.leaderless
	}
	return !d.other.whole[e.entryKey]
}

// rotJournal damages some frames, each at one place. A frame whose header alone is damaged loses no entry.
func (d *decay) rotJournal(wholeFrames bool) {
	frames := d.frames
	if !wholeFrames { // a whole frame must follow, or else the journal does not show where its logs ended
		frames = frames[:len(frames)-1]
	}
	hit := map[int]bool{}
	for range 1 + d.rng.IntN(decaysMax) {
		among := []int{lateFrames, lateFrames, lateFrames, len(frames)}[d.rng.IntN(4)]
		at := len(frames) - 1 - d.rng.IntN(min(among, len(frames)))
		if hit[at] {
			continue
		}
		hit[at] = true
		f := frames[at]
		single := slices.DeleteFunc(slices.Clone(f.entries), func(e storedEntry) bool {
			return d.needed(e) || !e.follows || e.length == 0
		})
		var lost []storedEntry
		switch {
		case wholeFrames && f.offset != framesStart && !slices.ContainsFunc(f.entries, d.needed):
			lost = f.entries
			d.overwrite(Damage{Kind: DamageMissing, File: f.file, Offset: f.offset, Length: f.length}, make([]byte, f.length))
		case len(single) > 0:
			lost = single[d.rng.IntN(len(single)):][:1]
			d.flip(f.file, lost[0].offset, lost[0].length)
		default:
			d.flip(f.file, f.offset, frameHeaderBytes)
		}
		for _, e := range lost {
			delete(d.whole, e.entryKey)
		}
	}
}

// rotLeaderless damages one of the late entries of queues without a leader, which are few among the others.
func (d *decay) rotLeaderless() {
	var late []Damage
	for _, f := range d.frames[:len(d.frames)-1] {
		for _, e := range f.entries {
			if e.group >= replicas.FirstNonRaftLog && e.follows && e.length > 0 {
				late = append(late[max(0, len(late)-lateFrames):], Damage{File: f.file, Offset: e.offset, Length: e.length})
			}
		}
	}
	if len(late) > 0 {
		at := late[d.rng.IntN(len(late))]
		d.flip(at.File, at.Offset, at.Length)
	}
}

func (d *decay) rotHeaders() {
	clear(d.whole)
	for _, file := range d.stored.Files() {
		if path.Ext(file.Name) == ".wal" && file.Size >= segmentHeaderBytes {
			d.flip(file.Name, 0, segmentHeaderBytes)
		}
	}
}

// rotSnapshots damages or removes all snapshots of one replica. It is false if there are none.
func (d *decay) rotSnapshots() bool {
	snapshots := d.snapshots()
	if len(snapshots) == 0 {
		return false
	}
	group := snapshots[d.rng.IntN(len(snapshots))].group
	for _, s := range snapshots {
		if s.group != group {
			continue
		}
		d.rotSnapshot(d.rng, s)
		for _, f := range d.frames {
			for _, e := range f.entries {
				if e.group == group && e.index <= s.index {
					delete(d.whole, e.entryKey) // the log may have given it up
				}
			}
		}
	}
	return true
}

// rotRuns damages the parts of long backlogs that the other disk has too.
func (d *decay) rotRuns() {
	for _, copies := range runsOf([]*Disk{d.Disk, d.other.Disk}) {
		own, other := copies[0], copies[len(copies)-1]
		if own.disk == 0 && other.disk == 1 && own.isWhole(d.Disk) && other.isWhole(d.other.Disk) {
			d.flip(own.file, own.Offset, int64(own.Size))
		}
	}
}

// storedSnapshot is the file of a replica's snapshot.
type storedSnapshot struct {
	file  string
	size  int64
	group uint32
	index uint64
}

// snapshots returns the snapshots of each replica, the oldest first.
func (d *Disk) snapshots() (all []storedSnapshot) {
	for _, file := range d.stored.Files() {
		s := storedSnapshot{file: file.Name, size: file.Size}
		_, err := fmt.Sscanf(file.Name, "snapshots/group-%d/%d-", &s.group, &s.index)
		if err == nil && isSnapshot(file.Name) && file.Size > 0 {
			all = append(all, s)
		}
	}
	return all
}

func isSnapshot(name string) bool { return strings.HasSuffix(name, ".snap") }

// snapshotEdgeBytes is about the size of a snapshot's header, and more than that of its trailer.
const snapshotEdgeBytes = 64

// rotSnapshot changes a byte at the beginning of a snapshot, at its end or anywhere, or else removes its name.
func (d *Disk) rotSnapshot(rng *rand.Rand, s storedSnapshot) {
	edge, at := min(s.size, snapshotEdgeBytes), &decay{Disk: d, rng: rng}
	switch rng.IntN(4) {
	case 0:
		at.flip(s.file, 0, edge)
	case 1:
		at.flip(s.file, s.size-edge, edge)
	case 2:
		at.flip(s.file, 0, s.size)
	default:
		if err := d.stored.Remove(s.file); err != nil {
			panic(fmt.Sprintf("disk: %s is listed and cannot be removed: %v", s.file, err))
		}
		d.damages = append(d.damages, Damage{Kind: DamageMissing, File: s.file, Length: s.size})
	}
}

// RotSnapshot damages the newest snapshot of one replica, and says how. It is false if there is none.
func (d *Disk) RotSnapshot(rng *rand.Rand) (Damage, bool) {
	snapshots := d.snapshots()
	if len(snapshots) == 0 {
		return Damage{}, false
	}
	at := rng.IntN(len(snapshots))
	for at+1 < len(snapshots) && snapshots[at+1].group == snapshots[at].group {
		at++
	}
	d.rotSnapshot(rng, snapshots[at])
	return d.damages[len(d.damages)-1], true
}
