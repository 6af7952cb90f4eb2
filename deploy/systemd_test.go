package deploy_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// Go reads /proc/sys/net/core/somaxconn to learn how many connections may wait for a listener.
func TestServicesSeeHowManyConnectionsMayWait(t *testing.T) {
	unit, err := os.ReadFile("systemd/chasqui@.service")
	require.NoError(t, err)
	require.Contains(t, string(unit), "\nProtectProc=")
	require.NotContains(t, string(unit), "\nProcSubset=pid")
}

// dpkg stops an upgrade with a question if both the operator and the package have changed a conffile.
func TestConffilesStayAsTheyWereReleased(t *testing.T) {
	list, err := os.ReadFile("debian/conffiles")
	require.NoError(t, err)
	require.Equal(t, "/etc/needrestart/conf.d/chasqui.conf\n", string(list))
	file, err := os.ReadFile("debian/needrestart.conf")
	require.NoError(t, err)
	require.Equal(t, "a13c2172b60300f3", fmt.Sprintf("%.8x", sha256.Sum256(file)))
}
