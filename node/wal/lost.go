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

// Another program may delete, truncate or replace a segment (a file of the write-ahead log) while the journal is open.
// Writes and fsyncs on the open file still succeed, so the journal notices the loss only by opening the file again by
// its name. The process may then hold the last copy of the data, so it must not exit. Instead, the journal evacuates
// the lost segment and all older ones: it empties them, and removes their files.
//
//	[seg-7] [seg-8 lost] [seg-9 current]    becomes    [seg-9 current]
//
//  1. The writer goroutine starts new segments until the current segment is newer than the lost one.
//  2. The writer copies (relocates) to the current segment all entries that it can still read, from the cache or from
//     the open file.
//  3. Group.PinningIndex asks each Raft group to replace its remaining entries by a snapshot.
//  4. The allocator goroutine removes the emptied files, the oldest first. Then the ids of the files have no gap again.
//
// After a crash before the last step, Open returns a CorruptionError, because a segment or an entry is missing.

// ErrDirectoryDeleted means that the data directory itself was deleted, so that no file can be created in it.
var ErrDirectoryDeleted = fmt.Errorf("the data directory was deleted: %w", fs.ErrNotExist)

// expectedFile describes a segment file that must exist, because the next Open would read it.
type expectedFile struct {
	*segment
	// lastFrame is the offset of the file's last frame (the data of its latest write). checkedFrame is the value that
	// lastFrame had at the previous check. Each may be noFrame.
	//
	// A check verifies both frames. Suppose that another program overwrites the file with an older copy, and the writer
	// then appends a frame. The frame at lastFrame is valid, so only the frame at checkedFrame reveals the loss.
	lastFrame, checkedFrame int64
}

// noFrame stands for the offset of a frame that does not exist.
const noFrame = 0

// expectFile records that segment s has a durable header, and its last frame at the offset lastFrame. The caller holds
// j.mu, except during recovery, when no other goroutine uses the journal.
func (j *Journal) expectFile(s *segment, lastFrame int64) {
	checkedFrame := j.expectedFiles[s.id].checkedFrame
	j.expectedFiles[s.id] = expectedFile{segment: s, lastFrame: lastFrame, checkedFrame: checkedFrame}
}

// stopExpecting must be called before the journal renames or removes a segment file.
func (j *Journal) stopExpecting(s *segment) {
	j.mu.Lock()
	defer j.mu.Unlock()
	delete(j.expectedFiles, s.id)
}

// needsEvacuation reports whether a segment is lost, or older than a lost segment.
func (j *Journal) needsEvacuation(id uint64) bool { return id <= j.newestLostSegment.Load() }

// CheckDir recreates the journal's directory and its lock file if they were deleted. It returns ErrDirectoryDeleted
// if that is impossible. The check runs under the watchdog, so it also terminates a host whose disk hangs while the
// journal is idle. It must not be called concurrently with itself.
func (j *Journal) CheckDir() error {
	_, err := j.dirMonitor.do("a check of "+j.dir, func() error {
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

// lockAgain recreates the directory and the lock file. A lock on a deleted file no longer keeps other processes out.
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
// a few bytes of each file, and writes nothing. It must not be called concurrently with itself.
//
// lost describes the latest loss while an evacuation is in progress, and is "" otherwise. err is the error of the first
// file that could not be examined.
func (j *Journal) CheckSegments() (lost string, err error) {
	for _, file := range j.filesToCheck() {
		if j.needsEvacuation(file.id) {
			continue
		}
		loss, checkErr := j.findLoss(file)
		if err == nil {
			err = checkErr
		}
		if loss == "" || !j.isExpected(file.segment) { // the allocator may have recycled the file meanwhile
			continue
		}
		j.latestLoss = file.name + " " + loss
		// This marks the segment and all older ones for evacuation. The remaining files are older, so the loop skips them.
		j.newestLostSegment.Store(file.id)
		j.host.Log.Warn("a journal segment is lost, so its entries are being rewritten", "file", file.name, "reason", loss)
	}

	if !j.isEvacuating() {
		return "", err
	}
	j.evacuationDue.Notify()
	j.wakeAllocator()
	return j.latestLoss, err
}

// filesToCheck returns the expected files, the newest first. It also advances their checkedFrame for the next check.
func (j *Journal) filesToCheck() []expectedFile {
	j.mu.Lock()
	defer j.mu.Unlock()
	newestFirst := func(a, b expectedFile) int { return cmp.Compare(b.id, a.id) }
	files := slices.SortedFunc(maps.Values(j.expectedFiles), newestFirst)
	for _, file := range files {
		file.checkedFrame = file.lastFrame
		j.expectedFiles[file.id] = file
	}
	return files
}

// isExpected reports whether the file of s should still exist under its name.
func (j *Journal) isExpected(s *segment) bool {
	j.mu.RLock()
	defer j.mu.RUnlock()
	return j.expectedFiles[s.id].segment == s
}

// isEvacuating reports whether a segment that needs evacuation has not been removed yet.
func (j *Journal) isEvacuating() bool {
	j.mu.RLock()
	defer j.mu.RUnlock()
	for id := range j.expectedFiles {
		if j.needsEvacuation(id) {
			return true
		}
	}
	return false
}

// findLoss opens a segment file by its name, and compares it with want. It returns a description of what has happened
// to the file, or "" if the file is intact.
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
		if offset == noFrame {
			continue
		}
		header, err := readUpTo(file, offset, frameHeaderBytes)
		if err != nil {
			return "", err
		}
		if _, verifyErr := decodeFrameHeader(j.salt, want.id, uint64(offset), header); verifyErr != nil {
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

// evacuateIfDue polls for a requested evacuation. A busy writer calls it after each frame, because it never reaches the
// select in which an idle writer waits for evacuationDue.
func (w *writer) evacuateIfDue() {
	select {
	case <-w.journal.evacuationDue:
		w.evacuate()
	default:
	}
}

// evacuate does the writer's part of an evacuation, steps 1 and 2 above. If the disk is full, it gives up, and the next
// CheckSegments triggers it again.
func (w *writer) evacuate() {
	for w.journal.needsEvacuation(w.current.id) {
		if w.journal.poisonErr() != nil {
			return
		}
		if err := w.roll(); err != nil { // starts the next segment
			w.journal.host.Log.Warn("the journal cannot replace a lost segment yet", "error", err)
			return
		}
		w.updateFreeSpace()
	}
	w.freeSegments()   // passes the oldest segments to the allocator, if they are already empty
	w.planRelocation() // schedules the copies, which the next frames write
}

// entryToRelocate reads an entry that is to be copied out of the given segment. Normally an unreadable entry is fatal
// (see get). In a segment that is being evacuated it is not, because a snapshot can still replace the entry.
func (j *Journal) entryToRelocate(id entryID, segment uint64) (Entry, error) {
	if !j.needsEvacuation(segment) {
		return j.get(id.group, id.index)
	}
	location, err := j.locate(id.group, id.index)
	if err != nil || location.isCached() {
		return location.cached, err
	}
	return j.readEntry(location.segment, id.group, id.index, location.at)
}

// removeEvacuated removes the evacuated segments that the writer has emptied. Their files may be damaged, so they must
// not be recycled.
func (a *allocator) removeEvacuated() error {
	for a.oldestFreedNeedsEvacuation() {
		if err := a.remove(a.popOldestFreed()); err != nil {
			return err
		}
	}
	return nil
}

func (a *allocator) oldestFreedNeedsEvacuation() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.freed) > 0 && a.journal.needsEvacuation(a.freed[0].id)
}

// ignoreDeleted returns nil if err says that a file or directory does not exist, and err otherwise. Another program has
// deleted the file then, and CheckSegments handles that loss.
func ignoreDeleted(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
