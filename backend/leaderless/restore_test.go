package leaderless

import (
	"bytes"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/node/wal"
)

// Two logs lack operations, each another one, and one of them lacks the end of a snapshot.
func TestALogIsRestoredFromTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		journal, err := wal.Open(newHost(t), "journal", wal.DefaultConfig())
		require.NoError(t, err)
		defer func() { require.NoError(t, journal.Close()) }()
		whole := &testHost{machine: newMachine(), boot: 1}
		whole.do(&operation{kind: kindBegin, host: "a"})
		var sent []Dot
		for range 6 {
			sent = append(sent, whole.do(&operation{kind: kindSend, message: message{send: &queue.Send{Body: []byte("x")}}}))
		}
		whole.do(&operation{kind: kindRemove, target: sent[1]})

		add := func(log *wal.Group) func(kind uint8, data []byte) error {
			return func(kind uint8, data []byte) error {
				return log.Append([]wal.Entry{{Index: log.LastIndex() + 1, Kind: kind, Data: data}})
			}
		}
		logs := []*wal.Group{journal.Group(1), journal.Group(2)}
		for i, log := range logs {
			if i == 0 {
				part, last := encodeEntry(whole.snapshot(), 0)
				require.False(t, last)
				require.NoError(t, add(log)(entryPart, part))
			}
			for n, data := range whole.recent[1].operations {
				if n != 3+2*i {
					operation := entriesOf([]encoded{{dotOf(1, uint64(n+1)), data}}, partBytes)
					require.NoError(t, add(log)(entryOperations, operation[0].Data))
				}
			}
		}
		for i, want := range []*wal.Group{journal.Group(3), journal.Group(4)} {
			require.NoError(t, Restore(logs[:i+1], add(want)))
			m := &Member{machine: newMachine()}
			m.Log = want
			require.NoError(t, m.recover())
			if i == 0 {
				require.Equal(t, vector{1: 3}, m.machine.seen, "what is behind a gap cannot be believed")
				continue
			}
			require.Equal(t, whole.machine.seen, m.machine.seen)
			require.Equal(t, whole.queue(testQueue).all(), m.machine.queue(testQueue).all())
		}
	})
}

// The third host is lost. It was the only one that had all messages whole.
func TestWhatIsLeftOfADamagedLogIsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		c.configure()
		c.send("host-1", "early")
		c.send("host-1", "rotten")
		eventually(t, func() bool { return slices.Equal([]int{2, 2, 2}, c.counts()) })
		c.stop("host-0")
		c.send("host-1", "late")
		c.stop("host-1")
		c.stop("host-2")
		var logs []*wal.Group
		for _, name := range []string{"host-1", "host-0"} {
			host := newHost(t)
			host.Disk = c.disks[name]
			for _, file := range c.disks[name].Files() {
				content, _ := c.disks[name].Contents(file.Name) // a folder has none
				if at := bytes.Index(content, []byte("rotten")); at >= 0 && name == "host-1" {
					require.NoError(t, c.disks[name].Corrupt(file.Name, int64(at), []byte("?")))
				}
			}
			journal, _, err := wal.OpenStopped(host, "journal")
			require.NoError(t, err)
			defer journal.Close()
			logs = append(logs, journal.Group(1))
		}
		for i, want := range [][]string{{"early", "late"}, {"early", "rotten", "late"}} {
			stopped, damage := ReadStopped(logs[:i+1])
			require.Error(t, damage)
			var bodies []string
			require.NoError(t, stopped.Each(func(_ *queue.Settings, found []queue.Peeked) error {
				for i := range found {
					bodies = append(bodies, string(found[i].Body))
				}
				return nil
			}))
			require.Equal(t, want, bodies)
		}
	})
}
