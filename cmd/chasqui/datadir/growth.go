package datadir

import (
	"fmt"
	"slices"

	"chasqui/node"
	"chasqui/node/identity"
)

// Two files record what a machine that began alone has learned about its growth. They are there so that the next start
// knows it without the journal, which may be damaged, and without the other hosts. Only their presence counts.
const (
	// GrownFile says that three hosts have voted on the catalog, so that this directory is not the only complete copy.
	GrownFile = "grown"
	// OutdatedFile says that the cluster has grown, and that this directory is a copy from before.
	OutdatedFile = "outdated"
)

// MarkGrown writes GrownFile, unless it exists. The file is durable on return.
func MarkGrown(disk node.Disk) error {
	return mark(disk, GrownFile, "This machine began alone, and its cluster has grown to three machines.")
}

// MarkOutdated writes OutdatedFile, unless it exists. evidence is for operators. The file is durable on return.
func MarkOutdated(disk node.Disk, evidence string) error {
	return mark(disk, OutdatedFile, "This directory is a copy from before its cluster grew: "+evidence)
}

func mark(disk node.Disk, name, text string) error {
	names, err := disk.List(".")
	if err == nil && !slices.Contains(names, name) {
		err = identity.WriteFile(disk, name, []byte(text+"\n"))
	}
	if err != nil {
		return fmt.Errorf("write the file %s: %w", name, err)
	}
	return nil
}
