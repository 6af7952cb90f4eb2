package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"chasqui/node"
)

// Folder is a Place in a folder of a disk.
type Folder struct {
	disk node.Disk
	name string
}

// NewFolder returns the Store in a folder. The folder is not created until the first Create.
func NewFolder(disk node.Disk, name string) *Folder { return &Folder{disk: disk, name: name} }

// Create makes a file, and the folder if it is not there.
func (f *Folder) Create(_ context.Context, name string) (io.WriteCloser, error) {
	if err := f.disk.MakeDir(f.name); err != nil {
		return nil, err
	}
	file, err := f.disk.Create(path.Join(f.name, name))
	if err != nil {
		return nil, err
	}
	return &folderFile{folder: f, file: file, buffer: bufio.NewWriterSize(io.NewOffsetWriter(file, 0), fileBuffer)}, nil
}

// Open opens a file.
func (f *Folder) Open(_ context.Context, name string) (io.ReadCloser, error) {
	file, err := f.disk.Open(path.Join(f.name, name))
	if err != nil {
		return nil, err
	}
	size, err := file.Size()
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return struct {
		io.Reader
		io.Closer
	}{io.NewSectionReader(file, 0, size), file}, nil
}

// Size returns the length of a file.
func (f *Folder) Size(_ context.Context, name string) (int64, error) {
	file, err := f.disk.Open(path.Join(f.name, name))
	if err != nil {
		return 0, err
	}
	size, err := file.Size()
	return size, errors.Join(err, file.Close())
}

// Remove removes a file.
func (f *Folder) Remove(_ context.Context, name string) error {
	return f.disk.Remove(path.Join(f.name, name))
}

// Make creates the folder durably, unless it exists.
func (f *Folder) Make() error {
	if _, err := f.disk.List(f.name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := f.disk.MakeDir(f.name); err != nil {
		return err
	}
	return f.disk.SyncDir(path.Dir(f.name))
}

// List implements Place.
func (f *Folder) List(context.Context) ([]string, error) {
	names, err := f.disk.List(f.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return names, err
}

// Below implements Place.
func (f *Folder) Below(name string) Place { return NewFolder(f.disk, path.Join(f.name, name)) }

// Unused returns an error if something is in the folder.
func (f *Folder) Unused() error {
	names, err := f.disk.List(f.name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(names) > 0 {
		return fmt.Errorf("the directory %s is not empty: each backup needs its own directory", f.name)
	}
	return nil
}

// folderFile is a file that is being written.
type folderFile struct {
	folder *Folder
	file   node.File
	buffer *bufio.Writer
}

// Write implements io.Writer.
func (f *folderFile) Write(p []byte) (int, error) { return f.buffer.Write(p) }

// Close syncs the file, and the folder, which may be new.
func (f *folderFile) Close() error {
	err := f.buffer.Flush()
	if err == nil {
		err = f.file.Sync()
	}
	if err = errors.Join(err, f.file.Close()); err != nil {
		return err
	}
	return errors.Join(f.folder.disk.SyncDir(f.folder.name), f.folder.disk.SyncDir(path.Dir(f.folder.name)))
}
