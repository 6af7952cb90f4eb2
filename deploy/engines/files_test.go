package engines

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v4"
)

// These checks need no engine, so the gate runs them.

// composeFiles are the Compose files that the tests on Docker run.
var composeFiles = []string{"compose-alone.yaml", "compose.yaml", "dev.yaml"}

func composeFile(t *testing.T, name string) string { return read(t, "../container/"+name) }

func TestEachComposeFileIsTried(t *testing.T) {
	files, err := filepath.Glob("../container/*.yaml")
	require.NoError(t, err)
	for _, file := range files {
		require.Contains(t, composeFiles, filepath.Base(file))
	}
}

// Compose reads "c:/data" as a path on a Windows drive, on every system. A renamed volume would start empty.
func TestComposeFilesMountTheVolumesOfEarlierReleases(t *testing.T) {
	for name, want := range map[string]map[string]string{
		"compose-alone.yaml": {"chasqui": "data"},
		"compose.yaml":       {"a": "a", "b": "b", "c": "c"},
	} {
		var file struct {
			Services map[string]struct{ Volumes []any }
			Volumes  map[string]any
		}
		require.NoError(t, yaml.Unmarshal([]byte(composeFile(t, name)), &file))
		mounted := map[string]string{}
		for service, settings := range file.Services {
			for _, volume := range settings.Volumes {
				source, target := sourceAndTarget(t, volume)
				if target == "/data" {
					mounted[service] = source
					require.Contains(t, file.Volumes, source, name)
				}
			}
		}
		require.Equal(t, want, mounted, name)
	}
}

// With a fixed name, "down -v" in a trial directory deletes the volumes of production. With the default, which is the
// name of the directory, the users of earlier releases would get an empty server.
func TestProductionComposeFilesRequireTheNameOfTheProject(t *testing.T) {
	for _, name := range []string{"compose-alone.yaml", "compose.yaml"} {
		var file struct{ Name string }
		require.NoError(t, yaml.Unmarshal([]byte(composeFile(t, name)), &file))
		require.Regexp(t, `^\$\{COMPOSE_PROJECT_NAME:\?.*COMPOSE_PROJECT_NAME=chasqui\..*\}$`, file.Name, name)

		u := &user{t: t, dir: t.TempDir(), adapt: func(command string) string { return command }}
		naming := commandsAfter(t, composeFile(t, name), "#")[0]
		require.Regexp(t, `^COMPOSE_PROJECT_NAME=chasqui-\d+\n$`, u.run(naming, "cat .env"))
		u.write(".env", "COMPOSE_PROJECT_NAME=chasqui\n")
		require.Equal(t, "COMPOSE_PROJECT_NAME=chasqui\n", u.run(naming, "cat .env"), "an installation keeps its name")
	}
}

// sourceAndTarget reads the short or the long form of a mount.
func sourceAndTarget(t *testing.T, volume any) (source, target string) {
	t.Helper()
	if long, isLong := volume.(map[string]any); isLong {
		return long["source"].(string), long["target"].(string)
	}
	short := volume.(string)
	require.NotRegexp(t, `^[A-Za-z]:`, short, "Compose reads this as a Windows path: use the long form")
	colon := strings.LastIndex(short, ":")
	return short[:colon], short[colon+1:]
}

// Every later command of Compose needs the variables too, also in another shell.
func TestComposeFilesAskForNoExportedVariable(t *testing.T) {
	for _, name := range composeFiles {
		require.NotRegexp(t, `(?m)^# +export `, composeFile(t, name), name)
	}
}

func TestTheImageRunsOneMachineWithAuthentication(t *testing.T) {
	file := read(t, "../container/Containerfile")
	require.Regexp(t, `(?m)^CMD \["serve", "--alone"`, file)
	require.Contains(t, file, `ENTRYPOINT ["/usr/bin/chasqui"]`, "the commands of users begin with a subcommand")
	instructions := regexp.MustCompile(`(?m)^#.*`).ReplaceAllString(file, "")
	require.NotRegexp(t, `(?i)auth|compat|anyone`, instructions)
}
