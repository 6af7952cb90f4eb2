package chaos

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"chasqui/node/nodetest/ports"
)

// Many fields of answers are written only if something is wrong, so a healthy cluster would prove little.
func TestReleasedCommandsUnderstandAClusterWithTroubles(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	released := buildLastRelease(t)
	address := ports.ForTest(t)
	folder := t.TempDir()
	startReleased(t, binary, "dev", folder, address)
	try := func(program, line string) (string, error) {
		c := exec.Command(program, strings.Fields(line)...)
		c.Env = append(os.Environ(), "CHASQUI_CONTEXTS="+filepath.Join(folder, "contexts"), "CHASQUI_DATA="+folder,
			"CHASQUI_ENDPOINT=http://"+address)
		output, err := c.CombinedOutput()
		return string(output), err
	}
	run := func(program, line string) string {
		output, err := try(program, line)
		assert.NoError(t, err, "%s %s: %s", program, line, output)
		return output
	}
	_, _ = try(binary, "account create 000000000000") // it may exist
	for _, line := range []string{
		"queue create work --dlq dead --max-receives 1", "msg send work bad", "msg receive work --visibility 0s",
		"msg receive work --wait 1s", "queue create full", "queue pause full", "msg send full m",
		"account set 000000000000 --queue full --queue-bytes 1", "topic create unheard",
		"topic publish unheard" + strings.Repeat(" m", 60), "topic create heard", "topic subscribe heard work",
		"topic publish heard m",
	} {
		run(binary, line)
	}
	eventually(t, "the cluster has counted a refusal", func() bool {
		_, refusal := try(binary, "msg send full m")
		var shown struct{ Balance struct{ Refused int } }
		assert.NoError(t, json.Unmarshal([]byte(run(binary, "queue show full -o json")), &shown))
		return refusal != nil && shown.Balance.Refused > 0
	})
	status := run(released, "status")
	assert.Contains(t, status, "full is paused")
	assert.Contains(t, status, "NOTICE topic-unheard")
	for _, line := range []string{"top", "queue ls --counts", "queue show full", "dlq ls",
		"topic show heard", "usage", "audit", "account ls"} {
		assert.NotRegexp(t, "too old|msgpack", run(released, line), line)
	}
	assert.Contains(t, run(released, "msg peek dead"), "not deleted by a client")
}
