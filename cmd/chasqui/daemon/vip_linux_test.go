package daemon_test

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// lanVariable says that this test process has a network of its own.
const lanVariable = "CHASQUI_TEST_HAS_LAN"

// TestAVirtualIPMovesBetweenMachines has two balancers on machines of their own, as far as the network goes. The one
// that holds the virtual IP is killed, and later a whole machine is cut off. A client with an AWS SDK notices only that
// requests take longer.
func TestAVirtualIPMovesBetweenMachines(t *testing.T) {
	if os.Getenv(lanVariable) != "" {
		testVirtualIP(t)
		return
	}
	if testing.Short() {
		t.Skip("measures how soon the address moves, which depends on the speed of the machine")
	}
	if _, err := exec.LookPath("ip"); err != nil || os.Getuid() != 0 {
		t.Skip("making network namespaces needs root and the program ip (iproute2)")
	}
	t.Parallel()
	// The process in the new network namespace does the test.
	inside := exec.Command(os.Args[0], "-test.run=^TestAVirtualIPMovesBetweenMachines$", "-test.v")
	inside.Env = append(os.Environ(), lanVariable+"=1")
	inside.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	said, err := inside.CombinedOutput()
	if err != nil && len(said) == 0 || strings.Contains(string(said), "--- SKIP") {
		t.Skipf("this kernel gives the test no network of its own: %v %s", err, said)
	}
	t.Logf("%s", said)
	require.NoError(t, err)
}

// The network of the test. The client and the frontend are on one machine, and each balancer has its own.
const (
	lanServices = "10.77.0.1"
	lanVIP      = "10.77.0.100:9324"
)

// machine is a network namespace with a balancer.
type machine struct {
	name, ip string
	process  *exec.Cmd
}

func lanBalancer(number int) string { return fmt.Sprintf("10.77.0.%d", 10+number) }

func ipCommand(t *testing.T, words string) {
	t.Helper()
	said, err := exec.Command("ip", strings.Fields(words)...).CombinedOutput()
	require.NoError(t, err, "ip %s: %s", words, said)
}

// newMachine connects a machine to the bridge.
func newMachine(t *testing.T, number int) *machine {
	t.Helper()
	m := &machine{name: fmt.Sprintf("chasqui-test-%d-%d", os.Getpid(), number), ip: lanBalancer(number)}
	if said, err := exec.Command("ip", "netns", "add", m.name).CombinedOutput(); err != nil {
		t.Skipf("network namespaces cannot be made here: %s", said)
	}
	t.Cleanup(func() {
		m.kill()
		_ = exec.Command("ip", "netns", "del", m.name).Run()
	})
	port := "port" + strconv.Itoa(number)
	ipCommand(t, "link add "+port+" type veth peer name eth0 netns "+m.name)
	ipCommand(t, "link set "+port+" master lan up")
	ipCommand(t, "-n "+m.name+" link set lo up")
	ipCommand(t, "-n "+m.name+" address add "+m.ip+"/24 dev eth0")
	ipCommand(t, "-n "+m.name+" link set eth0 up")
	return m
}

func (m *machine) start(t *testing.T, flags ...string) {
	t.Helper()
	args := append([]string{"netns", "exec", m.name, os.Args[0], "balancer", "--id=" + m.name,
		"--control=" + m.ip + ":9330", "--vip=" + lanVIP,
		"--frontends=" + lanServices + ":9340", "--plain-cluster"}, flags...)
	m.process = exec.Command("ip", args...)
	m.process.Env = append(os.Environ(), drill.ProgramVariable+"=1")
	m.process.Stdout, m.process.Stderr = os.Stdout, os.Stderr
	require.NoError(t, m.process.Start())
}

// kill ends the balancer as kill -9 does. "ip netns exec" has become the balancer, so its process is the right one.
func (m *machine) kill() {
	if m.process != nil {
		_ = m.process.Process.Kill()
		_ = m.process.Wait()
		m.process = nil
	}
}

// has reports whether the machine has the virtual IP.
func (m *machine) has(t *testing.T) bool {
	t.Helper()
	said, err := exec.Command("ip", "-n", m.name, "address", "show", "dev", "eth0").CombinedOutput()
	require.NoError(t, err, "%s", said)
	return strings.Contains(string(said), strings.Split(lanVIP, ":")[0]+"/32")
}

func testVirtualIP(t *testing.T) {
	ipCommand(t, "link set lo up")
	ipCommand(t, "link add lan type bridge")
	ipCommand(t, "address add "+lanServices+"/24 dev lan")
	ipCommand(t, "link set lan up")
	first, second := newMachine(t, 1), newMachine(t, 2)
	dev := drill.DevOf(t, "--listen="+lanServices+":9340", "--trusted-proxies="+first.ip+","+second.ip)
	s := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer s.Stop()
	first.start(t, "--primary", "--peer="+second.ip+":9330")
	second.start(t, "--secondary", "--peer="+first.ip+":9330")

	key := drill.KeyIn(drill.RunCommand(t, "context env"))
	client := drill.ClientOf(lanVIP, key[0], key[1])
	queue, err := client.CreateQueue(s.Context(), &sqs.CreateQueueInput{QueueName: aws.String("orders")})
	require.NoError(t, err)
	require.True(t, first.has(t))
	sent := 0
	// sendFor sends messages for a while, and returns how long the slowest took.
	sendFor := func(d time.Duration) (slowest time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); sent++ {
			began := time.Now()
			_, err := client.SendMessage(s.Context(), &sqs.SendMessageInput{QueueUrl: queue.QueueUrl,
				MessageBody: aws.String(strconv.Itoa(sent))})
			require.NoError(t, err, "message %d", sent)
			slowest = max(slowest, time.Since(began))
		}
		return slowest
	}
	t.Logf("nothing happens: the slowest of the requests took %v", sendFor(time.Second))

	first.kill()
	t.Logf("the holder is killed: %v", sendFor(3*time.Second))
	require.True(t, second.has(t))
	require.Eventually(t, func() bool { return !first.has(t) }, drill.Patience, 100*time.Millisecond,
		"the kernel takes the address from the dead")

	first.start(t, "--primary", "--peer="+second.ip+":9330")
	t.Logf("it is back: %v", sendFor(2*time.Second))
	require.False(t, first.has(t), "the address does not return")
	ipCommand(t, "link set port2 down")
	t.Logf("the other machine is cut off: %v", sendFor(5*time.Second))
	require.True(t, first.has(t))
	ipCommand(t, "link set port2 up")
	t.Logf("it can be reached again: %v", sendFor(3*time.Second))
	require.Eventually(t, func() bool { return first.has(t) != second.has(t) }, drill.Patience, 100*time.Millisecond,
		"one of them has the address")

	received := map[string]bool{}
	for len(received) < sent {
		answer, err := client.ReceiveMessage(s.Context(), &sqs.ReceiveMessageInput{QueueUrl: queue.QueueUrl,
			MaxNumberOfMessages: 10, WaitTimeSeconds: 5})
		require.NoError(t, err)
		require.NotEmpty(t, answer.Messages, "%d of %d messages are missing", sent-len(received), sent)
		for _, m := range answer.Messages {
			received[*m.Body] = true
		}
	}
}
