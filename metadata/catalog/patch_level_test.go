package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/level"
)

// The last release cannot decode a patch that names a later attribute, even with its default value.
func TestAPatchWithAnUnreleasedAttributeNeedsANewLevel(t *testing.T) {
	const lastReleasedAttribute = attributeNameKeepDeleted
	isReleased := true
	for i := range attributeTable {
		name := attributeTable[i].Name
		command := Command{Kind: KindSetAttributes, Patch: Patch{Given: []string{name}}}
		require.Equal(t, isReleased, command.Level() <= level.Supported().Oldest, name)
		isReleased = isReleased && name != lastReleasedAttribute
	}
}

// The last release cannot decode a later kind of command.
func TestAnUnreleasedKindNeedsANewLevel(t *testing.T) {
	const lastReleasedKind = KindNoteKeyUses
	for kind := range kinds {
		command := Command{Kind: kind}
		require.Equal(t, kind <= lastReleasedKind, command.Level() <= level.Supported().Oldest, "kind %d", kind)
	}
}
