// Package activity records the recent traffic of the queues on a backend host, for the graphs of the web console.
//
// Every Interval, a host appends a round to a file: which partitions of its slots have changed, and by how much. The
// round needs no Raft log entry and no fsync, because other replicas still have the rounds that a power loss destroys.
// A second Log with longer rounds covers a whole day.
//
// A file is a sequence of rounds. A reader stops at the first damaged round:
//
//	length (4) | xxhash of the rest, its lower half (4) | the round in msgpack
package activity

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"

	"chasqui/backend/queue"
	"chasqui/node"
	"chasqui/node/msgpack"
)

const (
	// Interval is the time of a round, and LongInterval that of a round of the log for a day.
	Interval, LongInterval = 10 * time.Second, 2 * time.Minute
	// Keep is how far back the rounds go, and LongKeep the long ones.
	Keep, LongKeep = 2 * time.Hour, 24 * time.Hour
	// bytesMax bounds the files of a log. If there are very many busy queues, it does not go back as far.
	bytesMax = 32 << 20
	// filesMin is in how many files a log is at least. The oldest is removed as a whole.
	filesMin = 8
	// ChangesMax is how many partitions of a slot a round tells apart.
	ChangesMax = 4096
)

const headerBytes = 4 + 4

// Round is what has changed on a host in some time that ended at AtMs. Over is how long the host has watched meanwhile.
type Round struct {
	AtMs  int64
	Over  time.Duration
	Slots []Slot
}

// Slot has the changes of a slot that the host had then.
type Slot struct {
	Number  uint16
	Changes []queue.Change
}

// Fields writes or reads the round.
func (r *Round) Fields(f *msgpack.Fields) {
	f.Int64(&r.AtMs)
	f.Duration(&r.Over, time.Second)
	f.List(&r.Slots, math.MaxUint16+1, func(f *msgpack.Fields, s *Slot) {
		f.Number(&s.Number, math.MaxUint16)
		f.Records(&s.Changes, ChangesMax+1)
	})
}

// merge adds the changes of the next round.
func (r *Round) merge(next *Round) {
	r.AtMs, r.Over = next.AtMs, r.Over+next.Over
	for _, s := range next.Slots {
		at := slices.IndexFunc(r.Slots, func(known Slot) bool { return known.Number == s.Number })
		if at < 0 {
			r.Slots = append(r.Slots, Slot{Number: s.Number, Changes: slices.Clone(s.Changes)})
			continue
		}
		of := &r.Slots[at]
		places := make(map[queue.PartitionID]int, len(of.Changes))
		for i := range of.Changes {
			places[of.Changes[i].Partition] = i
		}
		for i := range s.Changes {
			c := s.Changes[i]
			if _, known := places[c.Partition]; !known && len(of.Changes) >= ChangesMax {
				c.Partition = queue.PartitionID{} // it counts with those that are not told apart
			}
			if place, known := places[c.Partition]; known {
				of.Changes[place].Add(&c)
			} else {
				places[c.Partition] = len(of.Changes)
				of.Changes = append(of.Changes, c)
			}
		}
	}
}

// Log has the rounds of a host. Its methods may be called concurrently.
type Log struct {
	host node.Host
	dir  string
	keep time.Duration

	mu     sync.Mutex // guards the fields below, and is held while the disk writes
	files  []file     // the oldest first
	out    node.File  // the latest of files; nil before the first round
	outage node.Outage
}

// file is a file whose first round ended at a time.
type file struct {
	firstMs int64
	bytes   int64
}

func (l *Log) name(f *file) string { return path.Join(l.dir, strconv.FormatInt(f.firstMs, 10)) }

// Open opens the log in a folder, and makes the folder if it is not there. The log goes back for about keep.
func Open(host node.Host, dir string, keep time.Duration) (*Log, error) {
	l := &Log{host: host, dir: dir, keep: keep}
	if err := host.Disk.MakeDir(dir); err != nil {
		return nil, fmt.Errorf("create the directory %s: %w", dir, err)
	}
	names, err := host.Disk.List(dir)
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", dir, err)
	}
	for _, name := range names {
		ms, err := strconv.ParseInt(name, 10, 64)
		if err != nil || strings.HasPrefix(name, "-") {
			continue
		}
		f := file{firstMs: ms}
		if content, err := l.read(&f); err == nil {
			f.bytes = int64(len(content))
		}
		l.files = append(l.files, f)
	}
	slices.SortFunc(l.files, func(a, b file) int { return int(a.firstMs/1000 - b.firstMs/1000) })
	return l, nil
}

// Add appends a round. If that fails, the log has a gap.
func (l *Log) Add(r *Round) {
	body := msgpack.Encode(r)
	frame := make([]byte, headerBytes, headerBytes+len(body))
	binary.LittleEndian.PutUint32(frame, uint32(len(body)))
	binary.LittleEndian.PutUint32(frame[4:], uint32(xxhash.Sum64(body)))
	frame = append(frame, body...)
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.write(r.AtMs, frame)
	l.outage.Record(l.host, err, "cannot write the queue history; it will have a gap",
		"the queue history can be written again")
}

// write appends a frame to the latest file, or to a new one. The caller holds mu.
func (l *Log) write(atMs int64, frame []byte) error {
	last := len(l.files) - 1
	if l.out == nil || l.files[last].bytes >= bytesMax/filesMin || atMs-l.files[last].firstMs >=
		l.keep.Milliseconds()/filesMin {
		l.close()
		next := file{firstMs: atMs}
		l.expire(atMs)
		out, err := l.host.Disk.Create(l.name(&next))
		if err != nil {
			return err
		}
		l.out, l.files = out, append(l.files, next)
		last = len(l.files) - 1
	}
	_, err := l.out.WriteAt(frame, l.files[last].bytes)
	if err != nil {
		l.close() // what follows a part of a frame would not be read
		return err
	}
	l.files[last].bytes += int64(len(frame))
	return nil
}

// expire removes files that are too old, and the oldest if there is no room for another one.
func (l *Log) expire(nowMs int64) {
	for len(l.files) > 0 {
		size := int64(bytesMax / filesMin)
		for i := range l.files {
			size += l.files[i].bytes
		}
		// The first rounds of the next file were about to leave.
		old := len(l.files) > 1 && nowMs-l.files[1].firstMs > l.keep.Milliseconds()
		if !old && size <= bytesMax {
			return
		}
		if err := l.host.Disk.Remove(l.name(&l.files[0])); err != nil {
			l.host.Log.Debug("cannot remove an old history file; will retry at the next start", "error", err)
		}
		l.files = l.files[1:]
	}
}

func (l *Log) close() {
	if l.out != nil {
		_ = l.out.Close() // nothing depends on it
		l.out = nil
	}
}

// Close closes the latest file. Another Add makes a new one.
func (l *Log) Close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.close()
}

func (l *Log) read(f *file) ([]byte, error) {
	in, err := l.host.Disk.Open(l.name(f))
	if err != nil {
		return nil, err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return nil, err
	}
	content := make([]byte, size)
	n, err := in.ReadAt(content, 0)
	if n == len(content) {
		err = nil
	}
	return content[:n], err
}

// Read calls visit with the rounds that ended after a time, the oldest first. What cannot be read is left out.
func (l *Log) Read(ctx context.Context, afterMs int64, visit func(r *Round)) error {
	l.mu.Lock()
	files := slices.Clone(l.files)
	l.mu.Unlock()
	for i := range files {
		if i+1 < len(files) && files[i+1].firstMs <= afterMs {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		content, err := l.read(&files[i])
		if err != nil {
			l.host.Log.Debug("cannot read part of the queue history", "file", l.name(&files[i]), "error", err)
		}
		for len(content) >= headerBytes {
			size, sum := int(binary.LittleEndian.Uint32(content)), binary.LittleEndian.Uint32(content[4:])
			if content = content[headerBytes:]; size > len(content) || uint32(xxhash.Sum64(content[:size])) != sum {
				break
			}
			var r Round
			if msgpack.Decode(content[:size], &r) != nil {
				break
			}
			if r.AtMs > afterMs {
				visit(&r)
			}
			content = content[size:]
		}
	}
	return nil
}

// Recorder has the rounds of a host, and longer ones that go back for a day. Its methods may be called concurrently.
type Recorder struct {
	short, long *Log

	mu  sync.Mutex // guards sum
	sum Round      // of the rounds since the last long one
}

// OpenRecorder opens what a host remembers in a folder.
func OpenRecorder(host node.Host, dir string) (*Recorder, error) {
	short, err := Open(host, path.Join(dir, "short"), Keep)
	if err != nil {
		return nil, err
	}
	long, err := Open(host, path.Join(dir, "long"), LongKeep)
	return &Recorder{short: short, long: long}, err
}

// Add adds a round.
func (p *Recorder) Add(r *Round) {
	p.short.Add(r)
	p.mu.Lock()
	defer p.mu.Unlock()
	if before := p.sum.AtMs; before != 0 && before/LongInterval.Milliseconds() != r.AtMs/LongInterval.Milliseconds() {
		p.long.Add(&p.sum)
		p.sum = Round{}
	}
	p.sum.merge(r)
}

// Read calls visit with the rounds that ended after a time. They are long ones if steps are at least as long.
func (p *Recorder) Read(ctx context.Context, afterMs int64, step time.Duration, visit func(r *Round)) error {
	if step < LongInterval {
		return p.short.Read(ctx, afterMs, visit)
	}
	if err := p.long.Read(ctx, afterMs, visit); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sum.AtMs > afterMs {
		visit(&p.sum)
	}
	return nil
}

// Close closes the files.
func (p *Recorder) Close() {
	p.short.Close()
	p.long.Close()
}
