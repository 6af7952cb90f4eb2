package disk

import "chasqui/node/memdisk"

// follower knows which texts were written and are not durable.
type follower struct {
	find     func(bytes []byte) []string
	tell     func(texts []string, durable bool)
	unsynced map[*memdisk.File][]string // looked up only
}

// Follow looks for texts in all that is written from now on. It has tell called with them, and again when a sync has
// made them durable. find returns the texts in some bytes.
func (d *Disk) Follow(find func(bytes []byte) []string, tell func(texts []string, durable bool)) {
	d.follower = &follower{find: find, tell: tell, unsynced: map[*memdisk.File][]string{}}
}

// wrote notes the texts in a write.
func (f *follower) wrote(file *memdisk.File, p []byte) {
	if f == nil {
		return
	}
	if texts := f.find(p); len(texts) > 0 {
		f.unsynced[file] = append(f.unsynced[file], texts...)
		f.tell(texts, false)
	}
}

// covered returns the texts that a sync covers which begins now. If it fails, it is unknown whether they are durable.
func (f *follower) covered(file *memdisk.File) []string {
	if f == nil {
		return nil
	}
	texts := f.unsynced[file]
	delete(f.unsynced, file)
	return texts
}

// forget drops what was not synced: its files are closed.
func (f *follower) forget() {
	if f != nil {
		clear(f.unsynced)
	}
}

// Texts returns the texts in all files, as readers see them. Nothing is found if Follow was not called.
func (d *Disk) Texts() []string {
	if d.follower == nil {
		return nil
	}
	var texts []string
	for _, file := range d.stored.Files() {
		if content, err := d.stored.Contents(file.Name); err == nil { // a folder has none
			texts = append(texts, d.follower.find(content)...)
		}
	}
	return texts
}
