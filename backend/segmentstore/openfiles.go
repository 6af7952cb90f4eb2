package segmentstore

import (
	"maps"
	"slices"
	"sync"

	"chasqui/node"
)

// openFilesMax is how many files of a store stay open for reads. Consumers of a backlog read one or two at a time.
const openFilesMax = 4

// openFiles keeps files open between the reads of bodies, because opening a file costs more than reading a small body.
// An open file hides its deletion and keeps its disk space, so each sweep closes all of them, and reads that verify a
// segment open its file again. It is safe for concurrent use.
type openFiles struct {
	mu    sync.Mutex // guards files, and the counts of references
	files map[string]*openFile
}

// openFile is closed when its last reference is dropped. openFiles.files has one, and so has each read in progress.
type openFile struct {
	node.File
	references int
}

// readAt fills data from a file of a disk.
func (o *openFiles) readAt(disk node.Disk, name string, data []byte, offset int64) error {
	file := o.find(name)
	if file == nil {
		opened, err := disk.Open(name)
		if err != nil {
			return err
		}
		file = o.add(name, opened)
	}
	defer o.release(file)
	_, err := file.ReadAt(data, offset)
	return err
}

// find returns a file with a reference for the caller, or nil if it is not open.
func (o *openFiles) find(name string) *openFile {
	o.mu.Lock()
	defer o.mu.Unlock()
	file := o.files[name]
	if file != nil {
		file.references++
	}
	return file
}

// add returns a file with a reference for the caller, and keeps it open if there is a free place.
func (o *openFiles) add(name string, opened node.File) *openFile {
	file := &openFile{File: opened, references: 1}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.files == nil {
		o.files = map[string]*openFile{}
	}
	if o.files[name] == nil && len(o.files) < openFilesMax {
		o.files[name] = file
		file.references++
	}
	return file
}

func (o *openFiles) release(file *openFile) {
	o.mu.Lock()
	file.references--
	unused := file.references == 0
	o.mu.Unlock()
	if unused {
		_ = file.Close() // it was only read
	}
}

// closeAll closes each file as soon as no read uses it.
func (o *openFiles) closeAll() {
	o.mu.Lock()
	files := o.files
	o.files = nil
	o.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(files)) {
		o.release(files[name])
	}
}
