package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestSourcesOfAnEarlierLevelStay has two queues with one source, and one whose repeats go to several partitions.
func TestSourcesOfAnEarlierLevelStay(t *testing.T) {
	c := New()
	apply := func(command *Command) *Result { return c.Apply(0, [][]byte{command.Encode()})[0].(*Result) }
	create := func(name, source, delivery string, partitions int) Code {
		return apply(&Command{Kind: KindCreateQueue, Account: "1", Name: name, Patch: Patch{
			Given:  []string{"SourceUrl", "Delivery", "Partitions"},
			Values: Attributes{SourceUrl: source, Delivery: delivery, Partitions: partitions}}}).Code
	}
	grow := func(name string) Code {
		return apply(&Command{Kind: KindGrowQueue, Migration: Migration{Account: "1", Name: name}}).Code
	}
	c.SetLevel(8)
	apply(&Command{Kind: KindRegisterHost, Host: Host{ID: "h", Incarnation: 1, Address: "h:1"}})
	apply(&Command{Kind: KindAssignSlots, Assignment: Assignment{{"h"}}})
	require.Equal(t, []Code{OK, OK, OK, OK}, []Code{create("a", "http://old/1/q", DeliverAtLeastOnce, 1),
		create("b", "http://old/1/q", DeliverAtLeastOnce, 1), create("c", "http://old/1/c", DeliverExactlyOnce, 1),
		grow("c")})

	c.SetLevel(anyLevel)
	require.Equal(t, []Code{InvalidAttribute, InvalidAttribute, BadCommand, OK}, []Code{
		create("d", "http://old/1/q", DeliverAtLeastOnce, 1), create("e", "http://old/1/e", DeliverExactlyOnce, 2),
		grow("c"), grow("a")})
	refusal := NewSourceValidator()
	for _, q := range c.AllQueues() {
		require.Equal(t, OK, apply(&Command{Kind: KindSetAttributes, Account: "1", Name: q.Name, Patch: Patch{
			Given: []string{"VisibilityTimeout"}, Values: Attributes{VisibilityTimeout: 60}}}).Code)
		if want := map[string]string{"b": "queue a has the same source", "c": "single partition"}[q.Name]; want != "" {
			require.ErrorContains(t, refusal(q), want)
		} else {
			require.NoError(t, refusal(q))
		}
	}
}
