//go:build unix

package releases_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// releasedValuesFile has what the commands below printed at the last release.
const releasedValuesFile = "testdata/releasedvalues.json"

// valueCommands are carried out in this order. The output of those with -o json is compared.
var valueCommands = []string{
	"queue create orders --dlq dead --tag team=blue -o json",
	"queue create clicks",
	"queue delete clicks -o json",
	"msg send orders one two three",
	"msg receive orders -o json",
	"msg peek orders -o json",
	"queue ls -o json",
	"queue ls --counts -o json",
	"queue ls --deleted -o json",
	"queue show orders -o json",
	"queue ls none -o json",
	"dlq ls -o json",
	"key create --root -o json",
	"user create ann -o json",
	"user ls -o json",
	"key ls -o json",
	"account ls -o json",
	"audit --queue orders -o json",
	"host ls -o json",
	"cell ls -o json",
	"vip ls -o json",
	"top --once -o json",
	"status -o json",
}

// varied stands for a value that differs between two clusters.
const varied = "*"

// changing are fields that may have another value in the next version, on another machine or at another time.
var changing = []string{
	"level", "version", "detail", "eventID", "pid", "term", "partitions", "used_percent",
	"journal_bytes", "message_memory_bytes", "message_memory_limit_bytes", "oldest_age_seconds", "done",
	"consumers", // a frontend reports them every few seconds
}

// TestWhatWasReleasedIsStillThereWithItsValues compares what commands print with the last release: a list stays a
// list, also without elements. There may be more fields. A value that was wrong is corrected in the file too.
func TestWhatWasReleasedIsStillThereWithItsValues(t *testing.T) {
	now := valuesOf(t)
	if *release {
		text, err := json.MarshalIndent(commonValue(now, valuesOf(t)), "", " ")
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(releasedValuesFile, append(text, '\n'), 0o644))
	}
	text, err := os.ReadFile(releasedValuesFile)
	require.NoError(t, err)
	var released map[string]any
	require.NoError(t, json.Unmarshal(text, &released))
	require.Empty(t, changedValues(released, now, ""))
}

// valuesOf returns the outputs of the commands for a new cluster.
func valuesOf(t *testing.T) map[string]any {
	t.Helper()
	dev := drill.DevOf(t, "--slots=1")
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	drill.RequireHealthy(t, dev.Data)
	mask, values := drill.NewMask(dev.Listen, dev.Data), map[string]any{}
	for _, command := range valueCommands {
		text := mask.Text(drill.RunCommand(t, command))
		if strings.HasSuffix(command, "-o json") {
			var value any
			require.NoError(t, json.Unmarshal([]byte(text), &value), "%s\n%s", command, text)
			values[command] = value
		}
	}
	return values
}

// commonValue returns what two clusters have in common.
func commonValue(a, b any) any {
	switch a := a.(type) {
	case map[string]any:
		common := map[string]any{}
		for name, other := range b.(map[string]any) {
			value, found := a[name]
			switch {
			case found && slices.Contains(changing, name):
				common[name] = varied
			case found:
				common[name] = commonValue(value, other)
			}
		}
		return common
	case []any:
		common := make([]any, min(len(a), len(b.([]any))))
		for i := range common {
			common[i] = commonValue(a[i], b.([]any)[i])
		}
		return common
	}
	if a != b {
		return varied
	}
	return a
}

// changedValues returns what is not as it was released, below the name at.
func changedValues(released, now any, at string) (changed []string) {
	switch released := released.(type) {
	case map[string]any:
		fields, ok := now.(map[string]any)
		for _, name := range slices.Sorted(maps.Keys(released)) {
			if _, found := fields[name]; !ok || !found {
				changed = append(changed, at+"."+name+" is missing")
				continue
			}
			changed = append(changed, changedValues(released[name], fields[name], at+"."+name)...)
		}
		return changed
	case []any:
		list, ok := now.([]any)
		if !ok || len(list) != len(released) {
			return []string{fmt.Sprintf("%s was a list of %d, and is %v", at, len(released), now)}
		}
		for i := range list {
			changed = append(changed, changedValues(released[i], list[i], fmt.Sprintf("%s[%d]", at, i))...)
		}
		return changed
	}
	if released != now && (released != varied || now == nil) {
		return []string{fmt.Sprintf("%s was %v, and is %v", at, released, now)}
	}
	return nil
}

func TestWhichValuesHaveChanged(t *testing.T) {
	released := map[string]any{"list": []any{}, "name": "a", "id": varied}
	require.Empty(t, changedValues(released, map[string]any{"list": []any{}, "name": "a", "id": "x", "more": 1.0}, ""))
	require.Equal(t, []string{".id was *, and is <nil>", ".list was a list of 0, and is <nil>", ".name is missing"},
		changedValues(released, map[string]any{"list": nil, "id": nil}, ""))
}
