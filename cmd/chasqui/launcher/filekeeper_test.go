//go:build unix

package launcher

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/identity"
	"chasqui/node/nodetest"
)

func TestTheLastWordsFollowTheLog(t *testing.T) {
	disk := nodetest.RealHostIn(t, "test", t.TempDir()).Disk
	for _, c := range [][2]string{
		{"chasqui: no\n", "chasqui: no"},
		{"chasqui: an earlier end\ntime=1 msg=a\ntime=2 msg=b\nchasqui: no\n\n  do this\n", "chasqui: no\n\n  do this"},
		{"chasqui: an earlier end\n{\"msg\":\"a\"}\n", `{"msg":"a"}`},
		{strings.Repeat("time=1 msg=a\n", 2000) + "chasqui: no\n", "chasqui: no"},
		{"", ""},
	} {
		require.NoError(t, identity.WriteFile(disk, "log", []byte(c[0])))
		words, err := lastWords(disk, "log")
		require.NoError(t, err)
		require.Equal(t, c[1], words)
	}
}
