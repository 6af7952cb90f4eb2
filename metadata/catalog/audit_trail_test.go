package catalog_test

import (
	"bytes"
	"fmt"
	"io"
	"testing"

	"chasqui/metadata/catalog"

	"github.com/stretchr/testify/require"
)

// changeBy returns a change of an account's name, with its record. The longer the name, the larger the event.
func changeBy(account string, version uint64, name string) []byte {
	command := catalog.Command{Kind: catalog.KindSetIdentity, IfVersion: version, Actor: &catalog.Actor{KeyID: "K",
		Address: "10.0.0.1"},
		Identity: catalog.Identity{IdentityID: catalog.IdentityID{Account: account}, Name: name}}
	return command.Encode()
}

func TestSnapshotOfTheTrail(t *testing.T) {
	c, back := sampleTrail(t), catalog.New()
	written := snapshotBytes(t, c)
	require.NoError(t, back.Restore(bytes.NewReader(written)))
	require.Equal(t, written, snapshotBytes(t, back))
	events, more := back.Events("111122223333", 0, 10)
	require.False(t, more)
	require.Len(t, events, 1)
	require.Equal(t, "UntagQueue", events[0].Name)
	require.Equal(t, "203.0.113.7", events[0].Actor.Address)
	require.EqualValues(t, 5, back.LoggedUpTo())
}

func TestAnEventWithTooManyValuesIsTruncated(t *testing.T) {
	const account = "111122223333"
	caps := catalog.Caps{Queues: map[string]int64{}}
	for i := range catalog.QueueCapsMax {
		caps.Queues[fmt.Sprintf("q%03d", i)] = 1 << 30
	}
	command := catalog.Command{Kind: catalog.KindSetIdentity, Actor: &catalog.Actor{KeyID: "K"},
		Identity: catalog.Identity{IdentityID: catalog.IdentityID{Account: account}, Caps: caps}}
	c, restored := catalog.New(), catalog.New()
	result := c.Apply(1, [][]byte{command.Encode()})[0].(*catalog.Result)
	require.Equal(t, catalog.OK, result.Code, result.Detail)

	require.NoError(t, restored.Restore(bytes.NewReader(snapshotBytes(t, c))))
	events, _ := restored.Events(account, 0, 10)
	require.Len(t, events, 1)
	require.Len(t, events[0].Changed, 64)
	require.Equal(t, "1073741824", events[0].Changed["queueBytes.q062"])
	require.Equal(t, "37", events[0].Changed["omitted"])
}

func TestAnAccountKeepsItsLatestEvents(t *testing.T) {
	const account, other = "111122223333", "444455556666"
	c := catalog.New()
	c.Apply(1, [][]byte{changeBy(other, 0, ""), changeBy(account, 0, "")})
	for i := range catalog.EventsMax + 10 {
		result := c.Apply(1, [][]byte{changeBy(account, uint64(i+2), fmt.Sprint(i))})[0].(*catalog.Result)
		require.Equal(t, catalog.OK, result.Code, result.Detail)
	}
	events, more := c.Events(account, 0, catalog.EventsMax+10)
	require.False(t, more)
	require.Len(t, events, catalog.EventsMax)
	require.EqualValues(t, 13, events[0].Number)
	events, _ = c.Events(account, 10_000, 10)
	require.EqualValues(t, 10_001, events[0].Number)
	events, _ = c.Events(other, 0, 10)
	require.Len(t, events, 1)

	back := catalog.New()
	require.NoError(t, back.Restore(bytes.NewReader(snapshotBytes(t, c))))
	next := changeBy(account, uint64(catalog.EventsMax+12), "next")
	c.Apply(1, [][]byte{next})
	back.Apply(1, [][]byte{next})
	require.Equal(t, snapshotBytes(t, c), snapshotBytes(t, back),
		"replicas with and without a snapshot drop the same event")
}

// TestNobodyRemovesTheTracesOfOthers fills the memory for events from a few accounts.
func TestNobodyRemovesTheTracesOfOthers(t *testing.T) {
	c := fullTrail(t)
	events, _ := c.Events("000000000000", 0, 10)
	require.Len(t, events, 1, "the quiet account")
	for account := range 9 {
		events, _ := c.Events(fmt.Sprintf("%012d", account+1), 0, catalog.EventsMax)
		require.InDelta(t, 700, len(events), 50, "all busy accounts lose alike")
	}
}

// fullTrail returns a catalog with as many bytes of events as fit. The account 000000000000 has only one.
func fullTrail(t testing.TB) *catalog.Catalog {
	c := catalog.New()
	c.Apply(1, [][]byte{changeBy("000000000000", 0, "")})
	last := map[int]uint64{}
	for i := range 9 * 1000 {
		account, policies := i%9+1, map[string]string{}
		policy := fmt.Sprintf("%01000d", i)
		for name := range 10 {
			policies[fmt.Sprint(name)] = policy
		}
		change := catalog.Command{Kind: catalog.KindSetIdentity, IfVersion: last[account], Actor: &catalog.Actor{KeyID: "K"},
			Identity: catalog.Identity{IdentityID: catalog.IdentityID{Account: fmt.Sprintf("%012d", account)},
				Policies: policies}}
		result := c.Apply(1, [][]byte{change.Encode()})[0].(*catalog.Result)
		require.Equal(t, catalog.OK, result.Code, result.Detail)
		last[account] = c.LastVersion()
	}
	return c
}

// BenchmarkSnapshotOfAFullTrail writes a snapshot whose events take all the memory that they may.
func BenchmarkSnapshotOfAFullTrail(b *testing.B) {
	c := fullTrail(b)
	for b.Loop() {
		n, err := c.Snapshot().WriteTo(io.Discard)
		require.NoError(b, err)
		b.SetBytes(n)
	}
}

// BenchmarkApply measures a change of an identity with and without its event.
func BenchmarkApply(b *testing.B) {
	for name, actor := range map[string]*catalog.Actor{"recorded": {KeyID: "K", Address: "10.0.0.1"}, "plain": nil} {
		b.Run(name, func(b *testing.B) {
			c := catalog.New()
			for b.Loop() {
				change := catalog.Command{Kind: catalog.KindSetIdentity, IfVersion: c.LastVersion(), Actor: actor,
					Identity: catalog.Identity{IdentityID: catalog.IdentityID{Account: "111122223333"}, Name: "shop"}}
				c.Apply(1, [][]byte{change.Encode()})
			}
		})
	}
}
