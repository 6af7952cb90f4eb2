package wal

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"

	"chasqui/node"
)

// Another program may delete, truncate or replace a segment file while the journal is open. Writes and syncs still
// succeed, so only a look at the file by its name shows the loss. The process may then hold the last copy of the data,
// so it must not exit. Instead, the journal evacuates the lost segment and all older ones:
//
//	[seg-7] [seg-8 lost] [seg-9 current]    becomes    [seg-9 current]
//
//  1. The writer rolls until the current segment is newer than the lost one.
//  2. The writer relocates the live entries that it can still read, from the cache or from the open file.
//  3. Group.PinningIndex asks each group to replace its remaining entries by a snapshot.
//  4. The allocator removes the freed files, the oldest first, so that the ids have no gap again.
//
// After a crash before the last step, Open returns a CorruptionError, because a segment or an entry is missing.

// ErrDirectoryDeleted means that the data directory itself was deleted, so that no file can be created in it.
var ErrDirectoryDeleted = fmt.Errorf("the data directory was deleted: %w", fs.ErrNotExist)

// expectedFile describes a segment file that the next Open would read.
type expectedFile struct {
	*segment
	// lastFrame is the offset of the last frame, and checkedFrame is what lastFrame was at the previous check. They are 0
	// if there is no such frame. If an older copy overwrites the file, later writes repair only the first of the two.
	lastFrame, checkedFrame int64
}

// expect records that a segment file has a durable header, and a frame at lastFrame unless that is 0. The caller holds
// j.mu, or is alone.
func (j *Journal) expect(s *segment, lastFrame int64) {
	j.expected[s.id] = expectedFile{segment: s, lastFrame: lastFrame, checkedFrame: j.expected[s.id].checkedFrame}
}

// stopExpecting must be called before the journal renames or removes a segment file.
func (j *Journal) stopExpecting(s *segment) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.expected, s.id)
}

// isEvacuated reports whether a segment is lost, or older than a lost one.
func (j *Journal) isEvacuated(id uint64) bool { return id <= j.lostThrough.Load() }

// CheckFolder creates the journal's directory and its lock again if they were deleted. It returns ErrDirectoryDeleted
// if that is impossible. It also terminates a host whose disk hangs while nothing is written. One task at a time calls
// it.
func (j *Journal) CheckFolder() error {
	_, err := j.folderWatch.do("a look at "+j.dir, func() error {
		file, err := j.host.Disk.Open(path.Join(j.dir, lockName))
		if errors.Is(err, fs.ErrNotExist) {
			return j.lockAgain()
		}
		if err != nil {
			return err
		}
		return file.Close()
	})
	if errors.Is(err, fs.ErrNotExist) {
		return ErrDirectoryDeleted
	}
	return err
}

// lockAgain replaces a lock whose file was deleted, and which therefore excludes no other process.
func (j *Journal) lockAgain() error {
	if err := makeDir(j.host.Disk, j.dir); err != nil {
		return err
	}
	j.lockMu.Lock()
	defer j.lockMu.Unlock()
	if err := j.lock.Close(); err != nil {
		return err
	}
	lock, err := j.host.Disk.Lock(path.Join(j.dir, lockName))
	if err != nil {
		return err
	}
	j.lock = lock
	return nil
}

// CheckSegments looks for segment files that were deleted, truncated or replaced, and starts their evacuation. It reads
// a few bytes of each file, and writes nothing. lost describes the latest loss until the evacuation is complete, and is
// "" otherwise. err reports files that could not be examined. One task at a time calls CheckSegments.
func (j *Journal) CheckSegments() (lost string, err error) {
	for _, file := range j.filesToCheck() {
		if j.isEvacuated(file.id) {
			continue
		}
		loss, checkErr := j.findLoss(file)
		err = cmp.Or(err, checkErr)
		if loss == "" || !j.isExpected(file.segment) { // the allocator may have recycled the file meanwhile
			continue
		}
		j.latestLoss = file.name + " " + loss
		j.lostThrough.Store(file.id)
		j.host.Log.Warn("a journal segment is lost, so its entries are written again", "file", file.name, "reason", loss)
	}
	if !j.isEvacuating() {
		return "", err
	}
	select {
	case j.evacuationDue <- struct{}{}:
	default:
	}
	j.wakeAllocator()
	return j.latestLoss, err
}

// filesToCheck returns the expected files, the newest first, and begins the next round of checks.
func (j *Journal) filesToCheck() []expectedFile {
	j.mu.Lock()
	defer j.mu.Unlock()
	files := slices.SortedFunc(maps.Values(j.expected), func(a, b expectedFile) int { return cmp.Compare(b.id, a.id) })
	for _, file := range files {
		file.checkedFrame = file.lastFrame
		j.expected[file.id] = file
	}
	return files
}

func (j *Journal) isExpected(s *segment) bool {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.expected[s.id].segment == s
}

func (j *Journal) isEvacuating() bool {
	j.mu.RLock()
	defer j.mu.RUnlock()
	for id := range j.expected {
		if j.isEvacuated(id) {
			return true
		}
	}
	return false
}

// findLoss opens a segment file by its name, and says what has happened to it. It returns "" if the file is intact.
func (j *Journal) findLoss(want expectedFile) (loss string, err error) {
	file, err := j.host.Disk.Open(want.name)
	if errors.Is(err, fs.ErrNotExist) {
		return "was deleted", nil
	}
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return "", err
	}
	if size != want.size {
		return fmt.Sprintf("has %d of %d bytes", size, want.size), nil
	}
	const overwritten = "was replaced or overwritten"
	header, err := readUpTo(file, 0, segmentHeaderBytes)
	if err != nil {
		return "", err
	}
	wantHeader := segmentHeader{journal: j.id, segment: want.id, size: want.size}.encode()
	if !bytes.Equal(header, wantHeader[:segmentHeaderBytes]) {
		return overwritten, nil
	}
	for _, offset := range slices.Compact([]int64{want.checkedFrame, want.lastFrame}) {
		if offset == 0 {
			continue
		}
		header, err := readUpTo(file, offset, frameHeaderBytes)
		if err != nil {
			return "", err
		}
		if _, bad := decodeFrameHeader(j.salt, want.id, uint64(offset), header); bad != nil {
			return overwritten, nil
		}
	}
	return "", nil
}

// readUpTo returns n bytes at an offset, or fewer at the end of the file.
func readUpTo(file node.File, offset int64, n int) ([]byte, error) {
	b := make([]byte, n)
	n, err := file.ReadAt(b, offset)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b[:n], err
}

// evacuateIfDue is for a writer that is too busy to wait for evacuationDue.
func (w *writer) evacuateIfDue() {
	select {
	case <-w.journal.evacuationDue:
		w.evacuate()
	default:
	}
}

// evacuate does the writer's part of an evacuation. If the disk is full, the next check makes it try again.
func (w *writer) evacuate() {
	for w.journal.isEvacuated(w.current.id) {
		if w.journal.poisoned() != nil {
			return
		}
		if err := w.roll(); err != nil {
			w.journal.host.Log.Warn("the journal cannot replace a lost segment yet", "error", err)
			return
		}
		w.journal.reservations.release(0, w.freeBytes())
	}
	w.freeSegments()
	w.planRelocation()
}

// entryToRelocate reads an entry of the oldest segment. An unreadable entry of an evacuated segment does not poison the
// journal, because a snapshot can still replace it.
func (j *Journal) entryToRelocate(id entryID, segment uint64) (Entry, error) {
	if !j.isEvacuated(segment) {
		return j.get(id.group, id.index)
	}
	entry, at, uncached, err := j.locate(id.group, id.index)
	if err != nil || uncached == nil {
		return entry, err
	}
	return j.readEntry(uncached, id.group, id.index, at)
}

// removeEvacuated removes the freed segments that must not be recycled.
func (a *allocator) removeEvacuated() error {
	for a.oldestFreedIsEvacuated() {
		if err := a.remove(a.popFreed(0)); err != nil {
			return err
		}
	}
	return nil
}

func (a *allocator) oldestFreedIsEvacuated() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.freed) > 0 && a.journal.isEvacuated(a.freed[0].id)
}

// ignoreDeleted returns nil for the error of a file or directory that another program has deleted. CheckSegments
// handles that loss.
func ignoreDeleted(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
