package exitcause

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheCausesAreFoundInAnyMessage(t *testing.T) {
	causes, rest := Parse("any words" + tag(true, string(Removed)) + ": more" + tag(true, "file-damaged=a/host-key.known"))
	require.Equal(t, Causes{Removed: "", FileDamaged: "a/host-key.known"}, causes)
	require.Equal(t, "any words: more", rest)
	require.True(t, causes.Has(Removed))
	require.False(t, causes.Has(TooOld))
}

func TestUsersSeeNoTags(t *testing.T) {
	require.Empty(t, Removed.Tag())
	require.Empty(t, FileTag("keyring"))
}
