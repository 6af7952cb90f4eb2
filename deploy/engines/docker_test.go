package engines

import (
	"crypto/rand"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/node/nodetest/ports"
)

const (
	// restartFailuresMax limits the failed sends while the only reachable container restarts: those of 30 s.
	restartFailuresMax = 600
	// failoverFailuresMax limits the failed sends while another host of a cluster stops.
	failoverFailuresMax = 5
)

var (
	// manualImage finds the image in a "docker run" command, and in a Compose file.
	manualImage = regexp.MustCompile(`(?m)(docker run .*? |image: )chasqui(:latest-compat)?( |$)`)
	// manualContainer finds the name of the manual's container and volume.
	manualContainer = regexp.MustCompile(`(--name|-v|exec|-i|logs|kill|start|-f|rm) queues\b`)
)

// dockerUser is a user whose containers, volumes, networks and ports do not collide with those of the contributor.
type dockerUser struct {
	*user
	name      string            // of the container, its volume, and the Compose project
	addresses map[string]string // by the port in the manual
}

func newDockerUser(t *testing.T) *dockerUser {
	t.Helper()
	u := &dockerUser{user: newUser(t, containersPage), addresses: map[string]string{}}
	u.name = "chasqui-try-" + strings.ToLower(rand.Text()[:8])
	u.env = append(u.env, "COMPOSE_PROJECT_NAME="+u.name)
	u.adapt = u.rename
	for _, port := range []string{"9324", "9325", "4566"} {
		address := ports.ForTest(t)
		u.addresses[port] = address
	}
	t.Cleanup(u.removeAll)
	return u
}

// rename adapts a command or a Compose file.
func (u *dockerUser) rename(text string) string {
	text = manualImage.ReplaceAllString(text, "${1}"+os.Getenv("CHASQUI_IMAGE")+"${2}${3}")
	text = manualContainer.ReplaceAllString(text, "$1 "+u.name)
	for port, address := range u.addresses {
		text = strings.ReplaceAll(text, "127.0.0.1:"+port+":", address+":")
	}
	return text
}

// load loads an image, which removeAll removes again.
func (u *dockerUser) load(tag string) {
	u.t.Helper()
	u.run("docker load < '" + filepath.Join(os.Getenv("CHASQUI_IMAGES"), tag+".tar") + "'")
}

// removeAll removes the containers, volumes, networks and images that have the names of this test.
func (u *dockerUser) removeAll() {
	containers := strings.FieldsSeq(u.run("docker ps --all --quiet --filter name=" + u.name))
	for id := range containers {
		u.logOnFailure("docker logs --tail 30 " + id)
		u.run("docker rm --force --volumes " + id)
	}
	for _, kind := range []string{"volume", "network"} {
		for id := range strings.FieldsSeq(u.run("docker " + kind + " ls --quiet --filter name=" + u.name)) {
			u.run("docker " + kind + " rm " + id)
		}
	}
	for name := range strings.FieldsSeq(u.run("docker images --format '{{.Repository}}:{{.Tag}}'")) {
		if strings.Contains(name, os.Getenv("CHASQUI_IMAGE")+":") {
			u.run("docker rmi " + name)
		}
	}
}

func (u *dockerUser) endpoint(port string) string { return "http://" + u.addresses[port] }

// requireConsole requires that a browser on this machine could open the link that "chasqui console" has printed.
func (u *dockerUser) requireConsole(output string) {
	u.t.Helper()
	link := regexp.MustCompile(`(?m)^http://127\.0\.0\.1:9325(/\S*)`).FindStringSubmatch(output)
	require.NotNil(u.t, link, "no link to the published port")
	response, err := http.Get(u.endpoint("9325") + link[1])
	require.NoError(u.t, err)
	require.NoError(u.t, response.Body.Close())
	require.Equal(u.t, http.StatusOK, response.StatusCode)
}

// killAndStart kills the manual's container, and waits until it serves again.
func (u *dockerUser) killAndStart() {
	u.t.Helper()
	u.run("docker kill queues", "docker wait "+u.name, "docker start queues")
	u.await("docker exec queues chasqui queue ls", "")
}

// Without its base image the -compat tag cannot be built, and the default tag must still be there.
func TestDockerRunsWhatMakeImagePrints(t *testing.T) {
	u := newDockerUser(t)
	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	name := os.Getenv("CHASQUI_IMAGE")
	printed := u.run("make -C '" + root + "' image ENGINE=docker COMPAT_BASE=oci:/no/such/image IMAGE=" + name)
	require.Contains(t, printed, "latest-compat was not built")
	printed = strings.ReplaceAll(printed, name, "chasqui")
	start := commandsAfter(t, printed, "Start it:")
	require.Equal(t, commandsAfter(t, read(t, containersPage), "Without a command, the image runs"), start)

	u.run(start...)
	u.await("docker logs queues", "is ready")
	u.run(commandsAfter(t, printed, "says that it is ready")...)
	require.Contains(t, u.run("docker exec queues chasqui msg receive hello --wait 10s"), "hello, world")
}

func TestDockerRunsOneMachineWithoutACommand(t *testing.T) {
	u := newDockerUser(t)
	u.load("latest")
	u.follow("Without a command, the image runs")
	u.await("docker logs queues", "is ready")
	printed := u.follow("When `docker logs queues` says")
	u.requireConsole(printed)
	require.Equal(t, "http://127.0.0.1:9324", exported(t, printed, "AWS_ENDPOINT_URL_SQS"))
	u.follow("**Give the backups")
	requireKeyRejected(t, u.endpoint("9324"), anyKey)

	c := newClient(t, u.endpoint("9324"), keyIn(t, printed), "hello")
	c.sendDuring("docker kill", restartFailuresMax, u.killAndStart)
	u.run("docker rm -f queues") // the next container has another host name
	u.follow("Without a command, the image runs")
	u.await("docker logs queues", "is ready")
	c.receiveAll()
}

func TestDockerRunsDev(t *testing.T) {
	u := newDockerUser(t)
	u.load("latest")
	command := commandsAfter(t, read(t, containersPage), "For development, this runs")[0]
	u.run(strings.Replace(command, "--rm", "-d --name queues", 1))
	u.await("docker logs queues", "is ready")
	u.run("docker exec queues chasqui queue create hello")
	c := newClient(t, u.endpoint("9324"), anyKey, "hello")
	c.send()
	c.receiveAll()

	// Without its flags, dev listens on the loopback of the container, where no published port leads.
	u.run("docker rm -f queues --volumes", "docker run -d --name queues -p 127.0.0.1:9324:9324 chasqui dev")
	u.await("docker logs queues", "--listen :9324")
}

func TestDockerNamesTheFixForAVolumeOfRoot(t *testing.T) {
	u := newDockerUser(t)
	u.load("latest")
	require.NoError(t, os.Mkdir(filepath.Join(u.dir, "foreign"), 0o755))
	u.run(`docker run -d --name queues -v "$PWD/foreign:/data" chasqui`)
	u.await("docker logs queues 2>&1 | grep -e 'is ready' -e chown", "")
	log := u.run("docker logs queues")
	if strings.Contains(log, "is ready") {
		t.Skip("this engine, like Docker Desktop, lets every user write to mounted directories")
	}
	require.Regexp(t, `chown .*65532`, log)
}

func TestDockerReplacesElasticMQ(t *testing.T) {
	u := newDockerUser(t)
	u.load("latest-compat")
	u.write("elasticmq.conf", `include classpath("application.conf")
aws { region = eu-west-1, accountId = 123456789012 }
queues { orders { defaultVisibilityTimeout = 10 seconds } }
`)
	u.follow("It reads ElasticMQ's configuration")
	u.await("docker logs queues", "is ready")
	c := newClient(t, u.endpoint("9324"), anyKey, "orders")
	require.Contains(t, *c.queueURL, "/123456789012/orders")
	c.sendDuring("docker kill", restartFailuresMax, u.killAndStart)
	c.receiveAll()

	output, err := u.try("docker exec queues chasqui keyring create /usr/bin/keyring")
	require.Error(t, err, "a command must not write files that the default image cannot read")
	require.Contains(t, output, "runs as user 65532")
}
