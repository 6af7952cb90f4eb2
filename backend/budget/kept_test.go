package budget

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
)

// keptHost is a host with one queue. Its sizes are in MiB.
type keptHost struct {
	*Host
	source      *Source
	policy      KeptPolicy
	now         time.Time
	keptMemory  int64
	sinceReplay time.Duration
}

func newKeptHost(memoryLimit int64) *keptHost {
	h := &keptHost{Host: New(memoryLimit * mib), sinceReplay: time.Hour}
	h.source = h.NewSource()
	return h
}

func (h *keptHost) measure(stored, kept, headroom int64) {
	h.source.Report(h.Used(), []queue.Holding{{Queue: 1, Stored: stored * mib, Kept: kept * mib}})
	h.SetHeadroom(headroom*mib, 128*mib)
}

// after returns the decision once nothing has changed for some time.
func (h *keptHost) after(span time.Duration) (decision KeptDecision) {
	for until := h.now.Add(span); h.now.Before(until); h.now = h.now.Add(time.Second) {
		decision = h.policy.Decide(h.Plan(), h.now, func() (int64, time.Duration) { return h.keptMemory, h.sinceReplay })
	}
	return decision
}

func requireErases(t *testing.T, wantMiB int64, demand KeptDemand) {
	t.Helper()
	require.InDelta(t, wantMiB*mib, demand.Erase.Disk, 100)
}

func TestOnlyTheExcessIsErasedEvenIfFilesAreFreedLate(t *testing.T) {
	h := newKeptHost(0)
	h.measure(100, 600, 300)
	require.Zero(t, h.after(time.Second))

	h.measure(200, 600, 200)
	decision := h.after(time.Second)
	requireErases(t, 50, decision.Recent)
	requireErases(t, 50, decision.Lasting)
	require.True(t, decision.Sweep)

	h.measure(200, 549, 200)
	require.Zero(t, h.after(time.Hour), "the erased bytes are still on the disk")
	h.source.BeginSweep()()
	require.Zero(t, h.after(time.Second), "the disk has not been measured again")
	h.measure(200, 549, 251)
	require.Zero(t, h.after(time.Hour))
}

func TestALossOfCapacityBecomesLastingAfterTenMinutes(t *testing.T) {
	for name, before := range map[string]func(*keptHost){
		"while the host runs": func(h *keptHost) { h.measure(0, 400, 600) },
		"of a large disk":     func(h *keptHost) { h.measure(0, 400, 1<<20) },
		"before a restart":    func(h *keptHost) { h.measure(0, 0, 0) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newKeptHost(0)
			before(h)
			h.after(time.Minute)
			h.measure(0, 400, 0)
			decision := h.after(recoveryTime - time.Second)
			requireErases(t, 100, decision.Recent)
			require.True(t, decision.Recent.PauseReplays)
			require.Zero(t, decision.Lasting)
			require.Equal(t, decision.Recent, h.after(3*time.Second).Lasting)
		})
	}
}

func TestFewKeptBytesAreNeverErased(t *testing.T) {
	h := newKeptHost(0)
	h.measure(900, DiskBytesMin/mib, 0)
	require.Zero(t, h.after(time.Hour))
}

func TestAReplayWaitsBeforeAnythingIsErased(t *testing.T) {
	h := newKeptHost(0)
	h.sinceReplay = time.Minute
	h.measure(0, 700, 300)
	h.after(time.Second)
	h.measure(140, 700, 160)
	require.Zero(t, h.after(time.Minute))
	h.measure(200, 700, 100)
	require.Equal(t, KeptDemand{PauseReplays: true}, h.after(time.Minute).Lasting)

	h.measure(270, 700, 30) // sends continue
	requireErases(t, 20, h.after(time.Second).Lasting)
	h.sinceReplay = replayProtection
	requireErases(t, 220, h.after(time.Second).Lasting)
}

func TestAShortageOfMemoryCannotWait(t *testing.T) {
	h := newKeptHost(100)
	h.keptMemory = 30 * mib
	h.source.Report(80*mib, nil)
	require.InDelta(t, 5*mib, h.after(time.Second).Lasting.Erase.Memory, 100)

	h.source.ReportUnwritten(10 * mib)
	h.Refresh()
	require.Zero(t, h.after(time.Second), "segments that wait for a full disk are no reason")
}

func TestKeptMessagesCountAsFreeSpace(t *testing.T) {
	group := Group{Self: "a", Voters: 1, Responding: []string{"a"}}
	h := newKeptHost(0)
	h.measure(500, 490, 10)
	require.Empty(t, h.Plan().Admit(Send, 1, mib, group))
	require.Empty(t, h.Plan().Report(1).Near)
	h.measure(990, 0, 10)
	h.source.BeginSweep()()
	h.Refresh()
	require.Equal(t, DiskShort, h.Plan().Admit(Send, 1, mib, group))
}
