package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// A slowNetwork delays the packets between hosts, which all run on loopback. Routing rules send packets from and to
// some ports through a TUN device, and this process hands each packet back to the kernel when its time has come. So all
// products get the same delay, and the kernel needs no netem.
type slowNetwork struct {
	device *os.File
}

const (
	deviceName = "slow"
	// packetsMax is how many packets can be on their way. More wait in the kernel.
	packetsMax = 1 << 14
	// probeInterval is the pause between two round trips that show the real delay.
	probeInterval = 20 * time.Millisecond
)

// newSlowNetwork changes the routes of the network namespace, which must be new.
func newSlowNetwork(roundTrip time.Duration) (*slowNetwork, error) {
	if loopback, err := net.InterfaceByName("lo"); err != nil || loopback.Flags&net.FlagUp != 0 {
		return nil, errors.New("--round-trip needs a network of its own: start the program with unshare -rn")
	}
	descriptor, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	n := &slowNetwork{os.NewFile(uintptr(descriptor), deviceName)}
	request, _ := unix.NewIfreq(deviceName) // the name is short enough
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	if err := unix.IoctlIfreq(descriptor, unix.TUNSETIFF, request); err != nil {
		return nil, fmt.Errorf("create a TUN device: %w", err)
	}
	settings := []string{"all/rp_filter=0", "slow/rp_filter=0", "slow/accept_local=1", "all/route_localnet=1"}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+name, []byte(value), 0); err != nil {
			return nil, err
		}
	}
	go n.relay(roundTrip / 2)
	return n, ip("link set lo up", "link set slow mtu 65535 txqueuelen 10000 up",
		"route add default dev slow src 127.0.0.1 table 7", "rule add priority 9 lookup local", "rule delete priority 0")
}

func ip(commands ...string) error {
	command := exec.Command("ip", "-batch", "-")
	command.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("ip: %w: %s", err, output)
	}
	return nil
}

// delay delays the packets from and to the port of an address.
func (n *slowNetwork) delay(address string) error {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return err
	}
	return ip("rule add priority 1 iif lo sport "+port+" lookup 7", "rule add priority 1 iif lo dport "+port+" lookup 7")
}

// endDelays undoes all calls of delay.
func (n *slowNetwork) endDelays() error { return ip("rule flush table 7") }

// relay runs until the process ends.
func (n *slowNetwork) relay(delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	packets := make(chan packet, packetsMax)
	go func() {
		runtime.LockOSThread()
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0) // probe shows what comes of a failure
		for p := range packets {
			for left := time.Until(p.due); left > 0; left = time.Until(p.due) { // time.Sleep is up to 1 ms late
				wait := unix.NsecToTimespec(int64(left))
				_ = unix.Nanosleep(&wait, nil)
			}
			_, _ = n.device.Write(p.data) // TCP repeats a lost packet
		}
	}()
	defer close(packets)
	for buffer := make([]byte, 1<<16); ; {
		size, err := n.device.Read(buffer)
		if err != nil {
			return
		}
		packets <- packet{bytes.Clone(buffer[:size]), time.Now().Add(delay)}
	}
}

// probe returns the median time of a round trip over TCP, until ctx ends.
func (n *slowNetwork) probe(ctx context.Context) (time.Duration, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	go func() {
		if echo, err := listener.Accept(); err == nil {
			defer echo.Close()
			_, _ = io.Copy(echo, echo) // the other end notices a failure
		}
	}()
	if err := n.delay(listener.Addr().String()); err != nil {
		return 0, err
	}
	conn, err := net.DialTimeout("tcp", listener.Addr().String(), settling)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	var times []time.Duration
	for len(times) == 0 || pause(ctx, probeInterval) == nil {
		began, data := time.Now(), []byte{0}
		_, failed := conn.Write(data)
		if _, err := conn.Read(data); err != nil || failed != nil {
			return 0, errors.Join(failed, err)
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times[len(times)/2], nil
}
