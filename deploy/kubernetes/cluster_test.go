package kubernetes

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
)

// patience bounds the wait for what takes a cluster some seconds on an idle machine.
const patience = 3 * time.Minute

// pod is what Kubernetes would make of the chart's template: the same image, arguments, variables and files, in a
// network of its own.
type pod struct {
	t       *testing.T
	name    string
	address string
	root    string
	spec    corev1.Container
	process *exec.Cmd
}

// command returns what a command prints.
func command(t *testing.T, words ...string) string {
	t.Helper()
	run := exec.Command(words[0], words[1:]...)
	run.Stderr = os.Stderr
	out, err := run.Output()
	require.NoError(t, err, "%v", words)
	return strings.TrimSpace(string(out))
}

// newPods makes the pods of a release. It starts none.
func newPods(t *testing.T, r *release, image string) (pods []*pod) {
	container := command(t, "buildah", "--storage-driver", "vfs", "from", "--quiet", "docker-archive:"+image)
	t.Cleanup(func() { command(t, "buildah", "--storage-driver", "vfs", "rm", container) })
	content := command(t, "buildah", "--storage-driver", "vfs", "mount", container)
	command(t, "ip", "link", "add", "pods", "type", "bridge")
	t.Cleanup(func() { command(t, "ip", "link", "delete", "pods") })
	command(t, "ip", "address", "add", "10.244.0.1/24", "dev", "pods")
	command(t, "ip", "link", "set", "pods", "up")
	names := "127.0.0.1 localhost\n"
	for i := range int(*r.hosts.Spec.Replicas) {
		p := &pod{t: t, name: fmt.Sprintf("%s-%d", r.hosts.Name, i), address: fmt.Sprint("10.244.0.", 10+i),
			root: t.TempDir(), spec: r.hosts.Spec.Template.Spec.Containers[0]}
		names += fmt.Sprintf("%s %s.%s\n", p.address, p.name, r.hosts.Spec.ServiceName)
		command(t, "cp", "-a", content+"/.", p.root)
		pods = append(pods, p)
	}
	for _, p := range pods {
		p.write("/etc/hosts", names)
		p.configure(r)
		require.NoError(t, os.Mkdir(filepath.Join(p.root, "proc"), 0o755))
		command(t, "mount", "--bind", "/proc", filepath.Join(p.root, "proc"))
		t.Cleanup(func() { command(t, "umount", filepath.Join(p.root, "proc")) })
		command(t, "ip", "netns", "add", p.name)
		t.Cleanup(func() { command(t, "ip", "netns", "delete", p.name) })
		command(t, "ip", "link", "add", p.name, "master", "pods", "type", "veth", "peer", "name", "eth0", "netns", p.name)
		t.Cleanup(func() { command(t, "ip", "link", "delete", p.name) })
		command(t, "ip", "link", "set", p.name, "up")
		command(t, "ip", "-n", p.name, "address", "add", p.address+"/24", "dev", "eth0")
		command(t, "ip", "-n", p.name, "link", "set", "eth0", "up")
		command(t, "ip", "-n", p.name, "link", "set", "lo", "up")
	}
	t.Cleanup(func() {
		for _, p := range pods {
			if t.Failed() {
				log, _ := os.ReadFile(filepath.Join(p.root, "log"))
				t.Logf("%s:\n%s", p.name, log)
			}
			if p.process != nil && p.process.ProcessState == nil {
				p.stop()
			}
		}
	})
	return pods
}

// configure gives the pod its settings from a release.
func (p *pod) configure(r *release) {
	for _, mount := range p.spec.VolumeMounts {
		if mount.Name == "settings" {
			p.write(mount.MountPath, r.settings.StringData[p.expand(mount.SubPathExpr)])
		}
	}
}

func (p *pod) write(name, content string) {
	path := filepath.Join(p.root, name)
	require.NoError(p.t, os.MkdirAll(filepath.Dir(path), 0o755))
	require.NoError(p.t, os.WriteFile(path, []byte(content), 0o644))
}

func (p *pod) expand(text string) string { return strings.ReplaceAll(text, "$(POD)", p.name) }

// run returns a command in the pod, as "kubectl exec" has it.
func (p *pod) run(args ...string) *exec.Cmd {
	// ip and chroot replace themselves, so a signal reaches the program.
	run := exec.Command("ip", append([]string{"netns", "exec", p.name, "chroot", "--userspec=65532:65532", p.root,
		"/usr/bin/chasqui"}, args...)...)
	// the image's; see Containerfile
	run.Env = []string{"PATH=/usr/bin:/usr/sbin:/bin:/sbin", "CHASQUI_DATA=/data", "CHASQUI_CONTEXTS=/data/contexts"}
	for _, variable := range p.spec.Env {
		value := ""
		if variable.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = p.name
		}
		run.Env = append(run.Env, variable.Name+"="+value)
	}
	return run
}

func (p *pod) start() {
	var args []string
	for _, arg := range p.spec.Args {
		args = append(args, p.expand(arg))
	}
	p.process = p.run(args...)
	log, err := os.OpenFile(filepath.Join(p.root, "log"), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	require.NoError(p.t, err)
	p.process.Stdout, p.process.Stderr = log, log
	require.NoError(p.t, p.process.Start())
	require.NoError(p.t, log.Close())
}

func (p *pod) stop() {
	require.NoError(p.t, p.process.Process.Signal(syscall.SIGTERM))
	require.NoError(p.t, p.process.Wait())
}

// probe returns the status that a probe gets, 0 without an answer, and the text with it.
func (p *pod) probe(probe *corev1.Probe) (status int, text string) {
	port := 0
	for _, known := range p.spec.Ports {
		if known.Name == probe.HTTPGet.Port.StrVal {
			port = int(known.ContainerPort)
		}
	}
	client := http.Client{Timeout: time.Duration(probe.TimeoutSeconds) * time.Second}
	answer, err := client.Get(fmt.Sprintf("http://%s:%d%s", p.address, port, probe.HTTPGet.Path))
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(p.t, err)
	return answer.StatusCode, string(body)
}

func (p *pod) waitReady() {
	p.t.Helper()
	require.Eventually(p.t, func() bool {
		status, _ := p.probe(p.spec.ReadinessProbe)
		return status == http.StatusOK
	}, patience, 200*time.Millisecond, "%s", p.name)
}

func (p *pod) must(args ...string) string {
	p.t.Helper()
	out, err := p.run(args...).CombinedOutput()
	require.NoError(p.t, err, "%v: %s", args, out)
	return string(out)
}

// TestPodsFormACluster needs Linux, root, buildah and an image ("make release-check").
func TestPodsFormACluster(t *testing.T) {
	image := os.Getenv("CHASQUI_IMAGE")
	if image == "" {
		t.Skip("CHASQUI_IMAGE names no image")
	}
	token := command(t, "../../bin/chasqui", "host", "invite", "--found")
	r, err := render(t, values{"token": token, "maxMemory": 256})
	require.NoError(t, err)
	pods := newPods(t, r, image)

	first := pods[0]
	first.start()
	require.Eventually(t, func() bool {
		live, _ := first.probe(first.spec.LivenessProbe)
		ready, why := first.probe(first.spec.ReadinessProbe)
		return live == http.StatusOK && ready == http.StatusServiceUnavailable && strings.Contains(why,
			"founds the cluster, and waits for")
	}, patience, 200*time.Millisecond, "a pod without the others lives, and is not ready")
	for _, p := range pods[1:] {
		p.start()
	}
	for _, p := range pods {
		p.waitReady()
	}
	first.must("key", "create", "--root")
	require.Eventually(t, func() bool { return first.run("queue", "create", "orders").Run() == nil }, patience,
		time.Second, "the pods learn of the key")

	// An update as the StatefulSet does it, but in a hurry: the last pod first, and the next one as soon as it is ready.
	// If it were ready too early, two of three would lack messages.
	var sent []string
	for _, p := range slices.Backward(pods) {
		p.stop()
		if p != first { // which has the access key
			sent = append(sent, "without "+p.name)
			first.must("msg", "send", "orders", sent[len(sent)-1])
		}
		p.start()
		p.waitReady()
	}
	var received []string
	for range sent {
		lines := strings.Split(strings.TrimSpace(first.must("msg", "receive", "orders", "--wait", "20", "--delete")), "\n")
		_, body, _ := strings.Cut(lines[len(lines)-1], "without")
		received = append(received, "without"+body)
	}
	require.ElementsMatch(t, sent, received)
}

// TestOnePodGrowsToThree follows docs/install.md, and needs the same as TestPodsFormACluster.
func TestOnePodGrowsToThree(t *testing.T) {
	image := os.Getenv("CHASQUI_IMAGE")
	if image == "" {
		t.Skip("CHASQUI_IMAGE names no image")
	}
	with := func(replicas int, invitations values) *release {
		r, err := render(t, values{"replicas": replicas, "maxMemory": 256, "invitations": invitations,
			"settings": values{"slots": 2}, // a replacement gets one slot after the other
			"backup":   values{"to": "/backups", "claim": "c", "every": "5s"}})
		require.NoError(t, err)
		return r
	}
	says := func(p *pod, text string, args ...string) func() bool {
		return func() bool {
			out, err := p.run(args...).Output()
			return err == nil && strings.Contains(string(out), text)
		}
	}
	invitations := values{"shop-1": "later", "shop-2": "later"}
	pods := newPods(t, with(3, invitations), image)
	first := pods[0]
	first.configure(with(1, values{}))
	first.start()
	first.waitReady()
	first.must("key", "create", "--root")
	require.Eventually(t, says(first, "orders", "queue", "create", "orders"), patience, time.Second)
	first.must("msg", "send", "orders", "while alone")
	require.Eventually(t, says(first, "1 message", "restore", "/backups", "--check"), patience, time.Second)

	invite := func(at, p *pod) {
		token, err := at.run("host", "invite", p.name+".shop-hosts", "--role", "all").Output()
		require.NoError(t, err)
		invitations[p.name] = strings.TrimSpace(string(token))
		p.configure(with(3, invitations))
		p.start()
	}
	invite(first, pods[1])
	require.Eventually(t, func() bool {
		_, why := pods[1].probe(first.spec.ReadinessProbe)
		return strings.Contains(why, "vote")
	}, patience, time.Second, "one new pod does not vote")
	first.waitReady() // clients have no other pod
	invite(first, pods[2])
	require.Eventually(t, says(first, "survives the loss of any one machine", "status"), patience, time.Second)
	first.stop()
	first.configure(with(3, invitations))
	first.start()
	for _, p := range pods {
		p.waitReady()
	}

	first.stop()
	command(t, "find", filepath.Join(first.root, "data"), "-mindepth", "1", "!", "-name", "root-key", "-delete")
	require.Eventually(t, says(pods[1], "", "host", "revoke", "shop-0.shop-hosts"), patience, time.Second)
	invite(pods[1], first)
	first.waitReady()
	require.Eventually(t, says(first, "while alone", "msg", "receive", "orders"), patience, time.Second)
}
