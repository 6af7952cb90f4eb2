package catalog_test

import (
	"encoding/binary"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
)

// A client that changes tags all the time must not fill the memory of the metadata hosts with remembered results.
func TestRememberedResultsAreBoundedBySize(t *testing.T) {
	c := catalog.New()
	change := func(command *catalog.Command) {
		t.Helper()
		require.Equal(t, catalog.OK, c.Apply(1000, [][]byte{command.Encode()})[0].(*catalog.Result).Code)
	}
	change(&catalog.Command{Kind: catalog.KindRegisterHost, Host: catalog.Host{ID: "h", Incarnation: 1, Address: "h:1"}})
	change(&catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"h"}}})
	change(&catalog.Command{Kind: catalog.KindCreateQueue, Account: "1", Name: "q"})
	id := func(i int) (id catalog.RequestID) {
		binary.BigEndian.PutUint64(id[:], uint64(i))
		return id
	}
	const changes = 6000
	tags := map[string]string{}
	for key := range 50 {
		tags[string(rune('A'+key))] = strings.Repeat("x", 256)
	}
	for i := 1; i <= changes; i++ {
		change(&catalog.Command{Kind: catalog.KindSetAttributes, Account: "1", Name: "q", Tags: tags, RequestID: id(i)})
	}
	_, first := c.CachedResult(id(1))
	require.False(t, first)
	_, last := c.CachedResult(id(changes))
	require.True(t, last)
	_, recent := c.CachedResult(id(changes - 3000))
	require.True(t, recent)
}
