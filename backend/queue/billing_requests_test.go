package queue

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestARepeatedBillCountsOnce(t *testing.T) {
	m := NewState()
	empty := RequestCount{Account: "1", Name: "orders", Payer: "2", Action: "EmptyReceive", Requests: 70}
	lists := RequestCount{Account: "1", Payer: "1", Action: "ListQueues", Requests: 2}
	bill := Command{Kind: KindBill, Session: 9, Seq: 1, LowWater: 1, Bill: &Bill{Counts: []RequestCount{lists, empty}}}
	apply := func(nowMs int64, c Command) {
		require.Equal(t, OK, m.Apply(nowMs, [][]byte{c.Encode()})[0].(*Result).Code)
	}
	apply(hourMs, bill)
	apply(hourMs, bill)
	bill.Seq = 2
	apply(2*hourMs-1, bill)
	want := []UsageRecord{
		{Account: "1", Payer: "1", Action: "ListQueues", Requests: 4},
		{Account: "1", Name: "orders", Payer: "2", Action: "EmptyReceive", Requests: 140},
	}
	restored := restore(t, snapshotOf(t, m))
	require.Equal(t, m.Digest(), restored.Digest())
	require.Equal(t, m.Totals(), restored.Totals())
	for _, m := range []*State{m, restored} {
		encoded, hour := m.UsageNow()
		now, err := DecodeUsage(encoded)
		require.NoError(t, err)
		require.EqualValues(t, 1, hour)
		require.Equal(t, want, now)

		m.AdvanceTime(2 * hourMs)
		encoded, hour, ok := m.Usage(0, 0)
		require.True(t, ok)
		over, err := DecodeUsage(encoded)
		require.NoError(t, err)
		require.EqualValues(t, 1, hour)
		require.Equal(t, want, over)
		encoded, _ = m.UsageNow()
		require.Empty(t, encoded, "the next hour begins with zeros")
	}
}

func TestTheCountsOfAnHourHaveABound(t *testing.T) {
	m := NewState()
	for i := range 2*requestCountsMax + 1 {
		asked := RequestCount{Name: fmt.Sprint(i % (requestCountsMax + 1)), Payer: "1", Action: "GetQueueUrl", Requests: 1}
		bill := &Bill{Counts: []RequestCount{asked}}
		require.Equal(t, OK, m.ApplyCommand(hourMs, &Command{Kind: KindBill, Bill: bill}).Code)
		require.LessOrEqual(t, len(m.requestCounts), requestCountsMax)
	}
	encoded, _ := m.UsageNow()
	records, err := DecodeUsage(encoded)
	require.NoError(t, err)
	sum := uint64(0)
	for i := range records {
		sum += records[i].Requests
	}
	require.EqualValues(t, 2*requestCountsMax+1, sum)
}

func TestRolesPushNoAccountIntoTheOthers(t *testing.T) {
	p := &partition{}
	p.settings.Account = "own"
	for i := range rolesMax {
		role := RolePayer("own", strconv.Itoa(i))
		require.Equal(t, role, p.payer(role).name)
	}
	require.Empty(t, p.payer(RolePayer("own", "late")).name)
	for i := range payersMax - 1 {
		require.Equal(t, strconv.Itoa(i), p.payer(RolePayer(strconv.Itoa(i), "late")).name)
	}
	require.Equal(t, OtherPayers, p.payer(RolePayer("late", "late")).name)
	require.Len(t, p.payers, payersMax+rolesMax+1)
}
