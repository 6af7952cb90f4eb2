package bytesize

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSizesAreReadAndWritten(t *testing.T) {
	var size Size
	for text, want := range map[string]string{"0": "0B", "1023": "1023B", "1kB": "1000B", "1.5 GiB": "1.5GiB",
		"2g": "2GiB", "500MB": "476.8MiB", "1024Pi": "1024PiB", "1024.5": "1KiB"} {
		require.NoError(t, size.UnmarshalText([]byte(text)))
		require.Equal(t, want, size.String())
	}
	for _, text := range []string{"", "-1", "GiB", "1.2.3", "1XB", "0.5", "1.5", "512.5B", "1e3", "2000PiB"} {
		require.Error(t, size.UnmarshalText([]byte(text)), text)
	}
}
