package engines

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	// inPod is the beginning of a command in the first pod.
	inPod = "kubectl exec queues-0 -- chasqui "
	// rolloutFailuresMax limits the failed sends while pods restart one at a time. A pod can close an idle connection
	// just when the client uses it, and this client does not retry.
	rolloutFailuresMax = 3
	// backupClaim is the volume for backups, which outlives an installation.
	backupClaim = `{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: backups},
spec: {accessModes: [ReadWriteMany], resources: {requests: {storage: 1Gi}}}}`
)

// helmUser is a user of the cluster that .ci/with-kubernetes has started. The tests take turns in it.
type helmUser struct {
	*user
	chart string // directory
	image string
	// values are flags that "helm install" gets besides those in the manual.
	values string
}

func newHelmUser(t *testing.T) *helmUser {
	t.Helper()
	u := &helmUser{user: newUser(t, kubernetesPage)}
	u.adapt = u.rename
	if os.Getenv("KUBECONFIG") != "/var/lib/try/kubeconfig" {
		t.Skip("this deletes pods and volumes, so it runs only in the cluster of .ci/with-kubernetes")
	}
	u.usePresentVersion()
	t.Cleanup(func() {
		u.logOnFailure("kubectl get pods", "kubectl get events --field-selector type=Warning",
			"kubectl logs --prefix --tail 30 --selector app.kubernetes.io/name=chasqui")
		u.uninstall()
		u.run("kubectl delete pvc,secret --all")
	})
	return u
}

func (u *helmUser) usePresentVersion() {
	u.t.Helper()
	chart, err := filepath.Abs("../kubernetes/chasqui")
	require.NoError(u.t, err)
	u.chart, u.image = chart, image("present")
}

func (u *helmUser) useLastRelease() {
	u.t.Helper()
	root, err := filepath.Abs("../..")
	require.NoError(u.t, err)
	u.run(fmt.Sprintf("git -C '%s' archive %s deploy/kubernetes/chasqui | tar -x", root, lastRelease(u.t)))
	u.chart, u.image = "deploy/kubernetes/chasqui", image("released")
}

func (u *helmUser) rename(command string) string {
	return strings.NewReplacer(
		"chasqui-chart-VERSION.tgz", "'"+u.chart+"'",
		"REGISTRY/chasqui", u.image,
		"helm install", "helm install --set maxMemory=256 "+u.values,
		"s3://backups/chasqui", "/backups",
	).Replace(command)
}

// uninstall deletes the pods and their data.
func (u *helmUser) uninstall() {
	u.t.Helper()
	u.run("helm uninstall queues --ignore-not-found",
		"kubectl delete pod,pvc --selector app.kubernetes.io/name=chasqui")
}

// install follows the manual, and returns a client of a new queue that uses what "chasqui context env" has printed.
func (u *helmUser) install(commands []string) *client {
	u.t.Helper()
	printed := u.run(commands...)
	u.run(inPod + "queue create orders") // at once, although DNS may not know the pod yet
	endpoint := exported(u.t, printed, "AWS_ENDPOINT_URL_SQS")
	require.Equal(u.t, "http://queues.default:9324", endpoint)
	return newClient(u.t, endpoint, keyIn(u.t, printed), "orders")
}

func installCommands(t *testing.T) []string {
	t.Helper()
	return commandsAfter(t, read(t, kubernetesPage), "explains all settings")
}

// awaitPods waits until all pods are ready, also one that has just been deleted.
func (u *helmUser) awaitPods(count int) {
	u.t.Helper()
	for i := range count {
		u.await(fmt.Sprintf("kubectl wait --for condition=Ready --timeout 10s pod/queues-%d", i), "")
	}
}

func TestKubernetesRunsThreePods(t *testing.T) {
	u := newHelmUser(t)
	c := u.install(installCommands(t))
	require.Regexp(t, `^http://127\.0\.0\.1:9325/`, u.run(inPod+"console"))
	c.sendDuring("a restart of the first pod", rolloutFailuresMax, func() {
		u.run("kubectl delete pod queues-0")
		u.awaitPods(3)
		u.run(inPod + "queue ls")
	})

	u.write("queues.yaml", `queues:
  declared: {messageRetentionPeriod: 1209600, dlq: {name: plain, maxReceives: 5}}
  plain:
topics:
  news: {subscriptions: {declared: {raw: true}}}
`)
	c.sendDuring("new declared queues", rolloutFailuresMax, func() { u.follow("## Declare queues and topics") })
	require.Regexp(t, `(?s)declared.*orders.*plain`, u.run(inPod+"queue ls"))
	require.Contains(t, u.run(inPod+"topic ls"), "news")

	c.sendDuring("a lost disk", rolloutFailuresMax, func() {
		u.run(inPod+"host revoke queues-1.queues-hosts",
			"helm upgrade queues chasqui-chart-VERSION.tgz --reuse-values "+
				"--set invitations.queues-1=$("+inPod+"host invite queues-1.queues-hosts --role all)",
			"kubectl delete pvc data-queues-1 --wait=false", "kubectl delete pod queues-1")
		u.awaitPods(3)
	})
	c.receiveAll()
}

func TestKubernetesUpdatesTheLastRelease(t *testing.T) {
	u := newHelmUser(t)
	u.useLastRelease()
	printed := u.run(installCommands(t)...)
	u.await(inPod+"queue create orders", "") // that release needs DNS to reach its own pod
	c := newClient(t, "http://queues:9324", keyIn(t, printed), "orders")
	u.run("helm get values queues --output yaml > values.yaml")
	u.await(inPod+"status", "")

	u.usePresentVersion()
	c.sendDuring("a rolling update", rolloutFailuresMax, func() { u.follow("## Upgrade") })
	require.Equal(t, strings.Repeat(u.image+" ", 3),
		u.run("kubectl get pods --output jsonpath='{range .items[*]}{.spec.containers[0].image} {end}'"))

	// The same values without --reuse-values must give the same objects.
	reused := u.run("helm get manifest queues")
	u.run("helm upgrade queues chasqui-chart-VERSION.tgz --values values.yaml --set image=REGISTRY/chasqui")
	require.Equal(t, reused, u.run("helm get manifest queues"))
	c.receiveAll()
}

func TestKubernetesGrowsOnePodAndRestoresItsBackup(t *testing.T) {
	u := newHelmUser(t)
	u.write("claim.yaml", backupClaim)
	u.run("kubectl apply --filename claim.yaml")
	const backups = "--set backup.to=/backups --set backup.claim=backups"
	u.values = backups + " --set backup.every=20s"
	const token = "--set token=$(chasqui host invite --found)"
	commands := installCommands(t)
	commands[0] = strings.Replace(commands[0], token, "--set replicas=1", 1)
	c := u.install(commands)
	u.follow("**Give the backups")
	_, err := u.try("helm upgrade queues chasqui-chart-VERSION.tgz --reuse-values --set replicas=3 " + token)
	require.ErrorContains(t, err, "began with one pod")

	c.sendDuring("growth", rolloutFailuresMax, func() {
		for _, command := range commandsAfter(t, read(t, kubernetesPage), "from one pod to three") {
			if command == inPod+"status" {
				u.await(command, "survives the loss of any one host, but several of them share") // the test has one node
				continue
			}
			u.run(command)
		}
		u.awaitPods(3)
	})

	u.awaitBackup(inPod)
	u.uninstall()
	u.values = backups + " --set queues.orders.delay=0s" // which must not keep the backup out
	u.follow("into a new installation. Pass")
	u.requireRestored(inPod)
	c.receiveAll()
}
