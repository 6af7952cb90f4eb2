package engines

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// newComposeUser saves a Compose file as the manual says.
func newComposeUser(t *testing.T, file string) *dockerUser {
	t.Helper()
	u := newDockerUser(t)
	u.load("latest")
	u.write("compose.yaml", u.rename(file))
	return u
}

// startCompose follows the header of a Compose file, and returns a client of a new queue.
func (u *dockerUser) startCompose(file, service string) *client {
	u.t.Helper()
	u.run(commandsAfter(u.t, file, "#")...)
	u.run(commandsAfter(u.t, file, "No backup can be restored")...)
	chasqui := "docker compose exec " + service + " chasqui "
	u.run("docker compose ps", chasqui+"queue create orders")
	u.requireConsole(u.run(chasqui + "console"))
	return newClient(u.t, u.endpoint("9324"), keyIn(u.t, u.run(chasqui+"context env")), "orders")
}

// loseAndRestore waits for a backup with all messages of a client, deletes the data volumes, and follows the manual.
func (u *dockerUser) loseAndRestore(c *client, service string, volumes ...string) {
	u.t.Helper()
	chasqui := "docker compose exec " + service + " chasqui "
	// The header of an earlier release's file sets no passphrase.
	u.run("docker compose exec -T " + service + " chasqui keyring set-passphrase /data/keyring --passphrase - " +
		"< passphrase.txt")
	u.awaitBackup(chasqui)
	u.run("docker compose down --timeout 30")
	for _, volume := range volumes {
		u.run("docker volume rm " + u.name + "_" + volume)
	}
	// The next scheduled backup must not begin during the restore.
	u.write(".env", strings.ReplaceAll(read(u.t, filepath.Join(u.dir, ".env")), "EVERY=15s", "EVERY=1d"))
	forService := strings.NewReplacer("exec -T chasqui ", "exec -T "+service+" ")
	for _, command := range commandsAfter(u.t, read(u.t, containersPage), "To restore a backup, start with") {
		u.run(forService.Replace(command))
	}
	u.requireRestored(chasqui)
	c.receiveAll()
}

const frequentBackups = "CHASQUI_BACKUP_TO=/backups\nCHASQUI_BACKUP_EVERY=15s\n"

// The host begins with the file of the last release, and must find its volume with the present file.
func TestDockerComposeRunsOneHost(t *testing.T) {
	earlier := released(t, "deploy/container/compose-alone.yaml")
	u := newComposeUser(t, earlier)
	c := u.startCompose(earlier, "chasqui")

	u.write("compose.yaml", u.rename(composeFile(t, "compose-alone.yaml")))
	_, err := u.try("env -u COMPOSE_PROJECT_NAME docker compose --env-file /dev/null config")
	require.ErrorContains(t, err, "write COMPOSE_PROJECT_NAME=chasqui")
	u.write(".env", frequentBackups)
	c.sendDuring("a new Compose file", restartFailuresMax, func() { u.run("docker compose up --wait --timeout 30") })
	u.loseAndRestore(c, "chasqui", "data")
}

func TestDockerComposeRunsThreeHosts(t *testing.T) {
	file := composeFile(t, "compose.yaml")
	u := newComposeUser(t, file)
	_, err := u.try("docker compose up --wait")
	require.ErrorContains(t, err, "write a token into the file .env")
	u.write(".env", frequentBackups)
	c := u.startCompose(file, "a")

	// An application in another container must not depend on the host that has printed its endpoint.
	printed := u.run("docker compose exec a chasqui context env")
	u.write("variables", printed)
	application := ". ./variables && docker run --rm --network " + u.name + "_default " +
		"-e AWS_ENDPOINT_URL_SQS -e AWS_ACCESS_KEY_ID -e AWS_SECRET_ACCESS_KEY chasqui queue ls"
	c.sendDuring("the loss of a", restartFailuresMax, func() {
		u.run("docker compose kill a")
		u.await(application, "orders")
		u.run("docker compose start a")
		u.await("docker compose exec a chasqui status", "")
	})
	c.sendDuring("the loss of c", failoverFailuresMax, func() {
		u.run("docker compose kill c", "docker compose exec a chasqui msg send orders 'without c'")
		u.run("docker compose start c")
		u.await("docker compose exec c chasqui status", "")
	})
	u.loseAndRestore(c, "a", "a", "b", "c")
}

func TestDockerComposeReplacesLocalStack(t *testing.T) {
	u := newComposeUser(t, composeFile(t, "dev.yaml"))
	u.run("docker compose up --wait", "docker compose exec localstack chasqui queue create orders")
	c := newClient(t, u.endpoint("4566"), anyKey, "orders")
	c.send()
	c.receiveAll()
}
