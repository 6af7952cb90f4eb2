package linearizability

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// auditedSeed returns a run whose queues are never deleted: the reference begins anew with its numbers then, chasqui
// does not.
func auditedSeed(n uint64) (*refWorld, []Operation) {
	if n%9 == 0 {
		n++
	}
	w, _ := validWorld(n)
	return w, w.recorder.History()
}

func renumbered(h []Operation) []Operation {
	for i := range h {
		h[i].ID = i
	}
	return h
}

func TestAuditAcceptsWhatReplicasRightlyDid(t *testing.T) {
	checked := map[Rule]int{}
	for seed := range seeds(60) {
		w, h := auditedSeed(seed)
		verdict := Audit(w.entries, renumbered(h))
		require.Empty(t, verdict.Violations, "seed %d", seed)
		for rule, n := range verdict.Checked {
			checked[rule] += n
		}
	}
	if testing.Short() {
		return // a few seeds do not have everything
	}
	for _, rule := range []Rule{AppliedResult, AppliedAnswer} { // nothing migrates here; package applylog tests that
		require.Greater(t, checked[rule], 10_000, "%s had next to nothing to judge", rule)
	}
}

// alteration changes what was applied, or what clients were told, so that the audit must notice. It reports whether it
// found a place.
type alteration struct {
	name  string
	rule  Rule
	alter func(rng *rand.Rand, entries *[]Applied, h *[]Operation) bool
}

// rewrite alters the commands of one entry that a pattern fits.
func rewrite(pattern string, replace func(parts []string) string) func(rng *rand.Rand, entries *[]Applied,
	h *[]Operation) bool {
	expression := regexp.MustCompile(pattern)
	return func(rng *rand.Rand, entries *[]Applied, _ *[]Operation) bool {
		for _, i := range rng.Perm(len(*entries)) {
			e := &(*entries)[i]
			if parts := expression.FindStringSubmatch(e.Commands); parts != nil {
				e.Commands = replace(parts)
				return true
			}
		}
		return false
	}
}

// forget removes an entry that a pattern fits.
func forget(pattern string) func(rng *rand.Rand, entries *[]Applied, h *[]Operation) bool {
	expression := regexp.MustCompile(pattern)
	return func(rng *rand.Rand, entries *[]Applied, _ *[]Operation) bool {
		for _, i := range rng.Perm(len(*entries)) {
			if expression.MatchString((*entries)[i].Commands) {
				*entries = slices.Delete(*entries, i, i+1)
				return true
			}
		}
		return false
	}
}

// forgetSend removes a send of a message that was received.
func forgetSend(rng *rand.Rand, entries *[]Applied, _ *[]Operation) bool {
	sent := regexp.MustCompile(`^send/.*/ok/([^:]*:\d+):0:ok$`)
	for _, i := range rng.Perm(len(*entries)) {
		e := &(*entries)[i]
		parts := sent.FindStringSubmatch(e.Commands)
		if parts != nil && slices.ContainsFunc(*entries, func(other Applied) bool {
			return other.Group == e.Group && strings.HasPrefix(other.Commands, "receive/") && strings.Contains(other.Commands,
				"/"+parts[1]+":1")
		}) {
			*entries = slices.Delete(*entries, i, i+1)
			return true
		}
	}
	return false
}

// forgetDelete removes what was applied of a delete that its client was told of.
func forgetDelete(rng *rand.Rand, entries *[]Applied, h *[]Operation) bool {
	for _, i := range rng.Perm(len(*h)) {
		op := &(*h)[i]
		if op.Kind != Delete || !op.definite() {
			continue
		}
		text := "/" + handleOf(&Message{Handle: op.Handle}) + "/ok/ok"
		*entries = slices.DeleteFunc(*entries, func(e Applied) bool {
			return e.Group == "slot of "+op.Queue && strings.HasPrefix(e.Commands, "delete/") &&
				strings.HasSuffix(e.Commands, text)
		})
		return true
	}
	return false
}

// tell alters one operation.
func tell(fit func(op *Operation) bool, change func(op *Operation)) func(rng *rand.Rand, entries *[]Applied,
	h *[]Operation) bool {
	return func(rng *rand.Rand, _ *[]Applied, h *[]Operation) bool {
		for _, i := range rng.Perm(len(*h)) {
			if op := &(*h)[i]; op.Outcome == OK && fit(op) {
				op.Messages = slices.Clone(op.Messages)
				change(op)
				return true
			}
		}
		return false
	}
}

func kindIs(kind Kind) func(op *Operation) bool {
	return func(op *Operation) bool { return op.Kind == kind && (kind != Receive || len(op.Messages) > 0) }
}

var alterations = []alteration{
	{"apply: a receive finds nothing though something is there", AppliedResult, rewrite(`^(receive/.*/ok/).+$`,
		func(p []string) string {
			return p[1]
		})},
	{"apply: a receive count does not grow", AppliedResult, rewrite(`^(receive/.*/ok/[^+]*:)2$`, func(p []string) string {
		return p[1] + "1"
	})},
	{"apply: a message that is not there is received", AppliedResult, rewrite(`^(receive/.*/ok/[^:]*:)(\d+)(:1)$`,
		func(p []string) string {
			return p[1] + "9" + p[2] + p[3]
		})},
	{"apply: an answer has a message twice", AppliedResult, rewrite(`^(receive/\d+/0/0/0/0/1/)[234](:.*/ok/)([^+]+)$`,
		func(p []string) string {
			return p[1] + "4" + p[2] + p[3] + "+" + p[3]
		})},
	{"apply: more than was asked for", AppliedResult, rewrite(`^(receive/\d+/0/0/0/0/1/)\d(:.*/ok/)([^+]+\+[^a].*)$`,
		func(p []string) string {
			return p[1] + "1" + p[2] + p[3]
		})},
	{"apply: a send is stored under the number of another", AppliedResult, rewrite(`^(send/.*/ok/[^:]*:)\d+(:0:ok)$`,
		func(p []string) string {
			return p[1] + "0" + p[2]
		})},
	{"apply: a send is taken for a repeat", AppliedResult, rewrite(`^(send/.*/ok/.*):0:ok$`, func(p []string) string {
		return p[1] + ":1:ok"
	})},
	{"apply: a repeat is stored", AppliedResult, rewrite(`^(send/.*/ok/.*):1:ok$`, func(p []string) string {
		return p[1] + ":0:ok"
	})},
	{"apply: an expired handle deletes", AppliedResult, rewrite(`^(delete/.*/ok/)handle-expired$`,
		func(p []string) string {
			return p[1] + "ok"
		})},
	{"apply: a holder may not delete", AppliedResult, rewrite(`^(delete/.*/ok/)ok$`, func(p []string) string {
		return p[1] + "handle-expired"
	})},
	{"apply: a lost message is hidden again", AppliedResult, rewrite(`^(visibility/.*/ok/)(not-in-flight|handle-expired)$`,
		func(p []string) string {
			return p[1] + "ok"
		})},
	{"apply: a queue that is there is gone", AppliedResult, rewrite(`^(send/.*)/ok/.*$`, func(p []string) string {
		return p[1] + "/queue-dropped/"
	})},
	{"apply: forget a send", AppliedResult, forgetSend},
	{"apply: forget a receive", AppliedResult, forget(`^receive/.*/ok/[^:]*:\d+:1$`)},
	{"apply: not even a command", AppliedResult, rewrite(`^(send/.*)$`, func(p []string) string {
		return strings.Replace(p[1], "/", ":", 1)
	})},
	{"tell: a send that nobody applied", AppliedAnswer, tell(kindIs(Send), func(op *Operation) { op.MessageID += "0" })},
	{"tell: another sequence number", AppliedAnswer, tell(func(op *Operation) bool {
		return op.Kind == Send && isFIFO(op.Queue)
	}, func(op *Operation) {
		op.SequenceNumber += "1"
	})},
	{"tell: a receive that nobody applied", AppliedAnswer, tell(kindIs(Receive), func(op *Operation) {
		op.Messages[0].ReceiveCount += 100
	})},
	{"tell: a message of another time", AppliedAnswer, tell(kindIs(Receive), func(op *Operation) {
		op.Call, op.Return = op.Return+1, op.Return+2
	})},
	{"tell: a delete before it was applied", AppliedAnswer, tell(kindIs(Delete), func(op *Operation) {
		op.Return = op.Call
	})},
	{"tell: a delete that nobody applied", AppliedAnswer, forgetDelete},
}

func TestAlteredLogsAreCaught(t *testing.T) {
	tried := map[string]int{}
	enough, least := attempts()
	isUntried := func(a alteration) bool { return tried[a.name] < enough }
	for seed := uint64(0); seed < 40 && slices.ContainsFunc(alterations, isUntried); seed++ {
		w, h := auditedSeed(seed)
		for i, a := range alterations {
			if !isUntried(a) {
				continue
			}
			entries, told := slices.Clone(w.entries), slices.Clone(h)
			if !a.alter(rand.New(rand.NewPCG(seed, uint64(i))), &entries, &told) {
				continue
			}
			tried[a.name]++
			verdict := Audit(entries, renumbered(told))
			require.Positive(t, verdict.Found[a.rule], "%s, seed %d: found %v", a.name, seed, verdict.Found)
			for _, v := range verdict.Violations {
				require.NotEmpty(t, v.Text)
			}
		}
	}
	for _, a := range alterations {
		require.GreaterOrEqual(t, tried[a.name], least, "%s: hardly tried", a.name)
	}
}

// One client's command, repeated, is answered once more and not carried out again.
func TestNaiveQueueKnowsSessions(t *testing.T) {
	entry := func(index uint64, atMs int64, commands string) Applied {
		return Applied{Group: "slot-0", Index: index, AtMs: atMs, Seen: int64(index), Commands: commands}
	}
	log := []Applied{
		entry(1, 1, "configure/7/0/0/0/0/0/1:0:1000000:0:at-least-once:0:0/ok/"),
		entry(2, 2, "send/7/0/5/1/1/1/aa:::0/ok/aa:1:0:ok"),
		entry(3, 3, "send/7/0/5/1/1/1/aa:::0/ok/aa:1:0:ok;receive/7/0/5/2/1/1/10:30000:/ok/aa:1:1"),
		entry(4, 4, "receive/7/0/5/2/1/1/10:30000:/ok/aa:1:1;receive/7/0/5/3/3/1/10:30000:/ok/"),
		entry(5, 5, "receive/7/0/5/2/3/1/10:30000:/stale-session/"),
		entry(6, 6, "send/7/0/5/4/3/2/bb:::0/need-settings/;configure/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0/ok/;send/7/0/5/4/3/2/bb:::0/ok/bb:2:0:ok"),
		entry(7, 7, "drop/7/0/5/5/3/0//ok/;send/7/0/5/6/3/2/cc:::0/queue-dropped/"),
	}
	require.Empty(t, Audit(log, nil).Violations)
	for name, wrong := range map[string]Applied{
		"carried out twice":         entry(3, 3, "send/7/0/5/1/1/1/aa:::0/ok/aa:2:0:ok"),
		"another answer":            entry(4, 4, "receive/7/0/5/2/1/1/10:30000:/ok/"),
		"an old command":            entry(5, 5, "receive/7/0/5/2/3/1/10:30000:/ok/aa:1:1"),
		"settings that are too old": entry(6, 6, "send/7/0/5/4/3/2/bb:::0/ok/bb:2:0:ok"),
		"a queue that is gone":      entry(7, 7, "drop/7/0/5/5/3/0//ok/;send/7/0/5/6/3/2/cc:::0/ok/cc:3:0:ok"),
	} {
		altered := slices.Clone(log)
		altered[wrong.Index-1] = wrong
		require.Positive(t, Audit(altered, nil).Found[AppliedResult], name)
	}
}

func TestASlotMayForgetADropAfterADay(t *testing.T) {
	requireAudited(t, []string{
		"1 drop/7/0/0/0/0/0//ok/",
		"86400000 receive/7/0/0/0/0/1/10:0:/queue-dropped/",
		"86400001 receive/7/0/0/0/0/1/10:0:/need-settings/",
	}, map[string]struct {
		index    int
		commands string
	}{"too early": {1, "receive/7/0/0/0/0/1/10:0:/need-settings/"}})
}

// requireAudited wants the log found right, and each alteration of one of its entries found wrong.
func requireAudited(t *testing.T, log []string, wrong map[string]struct {
	index    int
	commands string
}) {
	t.Helper()
	entries := make([]Applied, len(log))
	for i, line := range log {
		atMs, commands, _ := strings.Cut(line, " ")
		entries[i] = Applied{Group: "slot-0", Index: uint64(i), Seen: int64(i), Commands: commands}
		_, err := fmt.Sscan(atMs, &entries[i].AtMs)
		require.NoError(t, err)
	}
	require.Empty(t, Audit(entries, nil).Violations)
	for name, w := range wrong {
		altered := slices.Clone(entries)
		altered[w.index].Commands = w.commands
		require.Positive(t, Audit(altered, nil).Found[AppliedResult], name)
	}
}

func TestNaiveQueueKnowsDeliveries(t *testing.T) {
	type wrong = struct {
		index    int
		commands string
	}
	requireAudited(t, []string{
		0: "1 configure/7/0/0/0/0/0/1:0:1000000:0:at-most-once:0:0/ok/",
		1: "2 send/7/0/0/0/0/1/aa::d:0+bb::d:0/ok/aa:1:0:ok+bb:2:0:ok",
		2: "3 receive/7/0/5/1/1/1/1:0:/ok/aa:1:1",
		3: "4 delete/7/0/0/0/0/1/1:1/ok/ok;visibility/7/0/0/0/0/1/1:1:1000/ok/not-in-flight",
		4: "5 receive/7/0/5/1/1/1/1:0:/ok/aa:1:1;receive/7/0/0/0/0/1/10:0:/ok/bb:2:1",
		5: "6 receive/7/0/0/0/0/1/10:0:/ok/",
	}, map[string]wrong{
		"an answer lost inside the system is lost to the client": {4, "receive/7/0/5/1/1/1/1:0:/ok/"},
		"delivered twice": {5, "receive/7/0/0/0/0/1/10:0:/ok/bb:2:2"},
		"still in flight": {3, "visibility/7/0/0/0/0/1/1:1:1000/ok/ok"},
	})
	requireAudited(t, []string{
		0: "1 configure/8/0/0/0/0/0/1:0:1000000:0:exactly-once:0:0/ok/",
		1: "2 send/8/0/0/0/0/1/aa::d:0+bb::d:0/ok/aa:1:0:ok+aa:1:1:ok",
		2: "3 receive/8/0/0/0/0/1/10:10:/ok/aa:1:1",
		3: "14 receive/8/0/0/0/0/1/10:10:/ok/aa:1:2",
		4: "15 delete/8/0/0/0/0/1/1:1/ok/handle-expired;visibility/8/0/0/0/0/1/1:1:0/ok/handle-expired;delete/8/0/0/0/0/1/1:2/ok/ok",
	}, map[string]wrong{
		"stored twice":              {1, "send/8/0/0/0/0/1/aa::d:0+bb::d:0/ok/aa:1:0:ok+bb:2:0:ok"},
		"an expired handle deletes": {4, "delete/8/0/0/0/0/1/1:1/ok/ok"},
		"an expired handle changes": {4, "visibility/8/0/0/0/0/1/1:1:0/ok/ok"},
		"a delivery nobody knows":   {0, "configure/8/0/0/0/0/0/1:0:1000000:0:twice:0:0/ok/"},
		"a move of no number":       {4, "settle/8/0/0/0/0/0//ok/"},
	})
}

func TestNaiveQueueKnowsDeletions(t *testing.T) {
	requireAudited(t, []string{
		0: "1 configure/7/0/0/0/0/0/1:0:1000000:0:at-least-once:0:0/ok/",
		1: "2 send/7/0/0/0/0/1/aa:::0/ok/aa:1:0:ok",
		2: "3 drop/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0:5000/ok/;receive/7/0/0/0/0/1/10:0:/queue-dropped/",
		3: "4 configure/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0/queue-dropped/;drop/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0:5000/ok/",
		4: "5 receive/7/0/0/0/0/3/10:0:/need-settings/;configure/7/0/0/0/0/0/3:0:1000000:0:at-least-once:0:0/ok/;receive/7/0/0/0/0/3/10:0:/ok/aa:1:1",
		5: "6 drop/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0:5000/stale-settings/;drop/7/0/0/0/0/0/4:0:1000000:0:at-least-once:0:0:5000/ok/",
		6: "5006 configure/7/0/0/0/0/0/5:0:1000000:0:at-least-once:0:0/queue-dropped/",
	}, map[string]struct {
		index    int
		commands string
	}{
		"served though deleted": {2,
			"drop/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0:5000/ok/;receive/7/0/0/0/0/1/10:0:/ok/aa:1:1"},
		"opened by old settings": {3, "configure/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0/ok/"},
		"restored without message": {4,
			"configure/7/0/0/0/0/0/3:0:1000000:0:at-least-once:0:0/ok/;receive/7/0/0/0/0/3/10:0:/ok/"},
		"a late deletion counts": {5, "drop/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0:5000/ok/"},
		"restored too late":      {6, "configure/7/0/0/0/0/0/5:0:1000000:0:at-least-once:0:0/ok/"},
	})
}

func TestNaiveQueueKnowsSendsToADeletedQueue(t *testing.T) {
	requireAudited(t, []string{
		0: "1 drop/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0:5000/ok/",
		1: "2 send/7/0/0/0/0/1/aa:::0/queue-dropped/",
		2: "3 send/7/0/0/0/0/2/bb:::0/ok/bb:1:0:ok",
		3: "4 receive/7/0/0/0/0/2/10:0:/queue-dropped/",
		4: "5 configure/7/0/0/0/0/0/3:0:1000000:0:at-least-once:0:0/ok/",
		5: "6 receive/7/0/0/0/0/3/10:0:/ok/bb:1:1",
	}, map[string]struct {
		index    int
		commands string
	}{
		"a client's send is accepted": {1, "send/7/0/0/0/0/1/aa:::0/ok/aa:1:0:ok"},
		"received while deleted":      {3, "receive/7/0/0/0/0/2/10:0:/ok/bb:1:1"},
		"restored without message":    {5, "receive/7/0/0/0/0/3/10:0:/ok/"},
	})
}

func TestNaiveQueueKeepsADeletedQueueThroughAJumpOfTheClock(t *testing.T) {
	requireAudited(t, []string{
		0: "1 drop/7/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0:5000/ok/",
		1: "10000002 open-gap/0/0/0/0/0/0/10000000/ok/",
		2: "10000003 configure/7/0/0/0/0/0/3:0:1000000:0:at-least-once:0:0/ok/",
	}, map[string]struct {
		index    int
		commands string
	}{
		"dropped by the jump": {2, "configure/7/0/0/0/0/0/3:0:1000000:0:at-least-once:0:0/queue-dropped/"},
	})
}

func TestNaiveQueueKnowsJumpsOfTheClock(t *testing.T) {
	requireAudited(t, []string{
		0: "1 configure/7/0/0/0/0/0/1:0:5000000:0:at-least-once:0:0/ok/",
		1: "2 send/7/0/0/0/0/1/aa:::0/ok/aa:1:0:ok",
		2: "10000002 open-gap/0/0/0/0/0/0/10000000/ok/",
		3: "13600001 shorten-gap/0/0/0/0/0/0/0/ok/;receive/7/0/0/0/0/1/10:0:/ok/aa:1:1",
		4: "13600002 shorten-gap/0/0/0/0/0/0/0/ok/;receive/7/0/0/0/0/1/10:0:/ok/",
	}, map[string]struct {
		index    int
		commands string
	}{
		"expired within the hour": {3, "receive/7/0/0/0/0/1/10:0:/ok/"},
		"kept after the hour":     {4, "shorten-gap/0/0/0/0/0/0/0/ok/;receive/7/0/0/0/0/1/10:0:/ok/aa:1:2"},
	})
}

// Source 7 is a queue whose messages move to 9 after one receive, and which tasks of 9 move back.
func TestNaiveQueueKnowsMoves(t *testing.T) {
	type wrong = struct {
		index    int
		commands string
	}
	const stored = "transfer/9/0/0/0/0/1/7.0+1:aa::2:1:arn/ok/"
	// A command that is repeated is answered as at first, and stores nothing.
	repeated := strings.Replace(stored, "/0/0/0/1/", "/8/1/1/1/", 1)
	requireAudited(t, []string{
		0:  "1 configure/7/0/0/0/0/0/1:0:1000000:0:at-least-once:1:0/ok/;configure/9/0/0/0/0/0/1:0:1000000:0:at-least-once:0:0/ok/",
		1:  "2 send/7/0/0/0/0/1/aa:::0+bb:::0/ok/aa:1:0:ok+bb:2:0:ok",
		2:  "3 receive/7/0/0/0/0/1/1:10:/ok/aa:1:1",
		3:  "13 receive/7/0/0/0/0/1/10:10:/ok/bb:2:1+aside:1:1",
		4:  "14 receive/7/0/0/0/0/1/10:10:/ok/;visibility/7/0/0/0/0/1/1:1:9/ok/not-in-flight",
		5:  "15 " + repeated + ";" + repeated + ";" + stored,
		6:  "16 settle/7/0/0/0/0/0/1:0/ok/;receive/9/0/0/0/0/1/10:10:/ok/aa:1:1",
		7:  "26 move-task/9/0/0/0/0/1/1:ee:1000:1/ok/;move-task/9/0/0/0/0/1/1:ff:0:0/task-running/",
		8:  "27 move-task/9/0/0/0/0/0/3::0:0/ok/;move-task/9/0/0/0/0/1/4::0:0/ok/ee:0:0",
		9:  "1026 move-task/9/0/0/0/0/0/3::0:0/ok/aside:1:1",
		10: "1027 transfer/7/0/0/0/0/1/9.0+1:aa::0:0:/ok/;settle/9/0/0/0/0/0/1:0/ok/",
		11: "1028 move-task/9/0/0/0/0/1/4::0:0/ok/ee:1:1;move-task/9/0/0/0/0/1/2:ee:0:0/no-such-task/;receive/7/0/0/0/0/1/10:10:/ok/aa:3:1+aside:2:2",
		12: "1029 settle/7/0/0/0/0/0/2:1/ok/;receive/7/0/0/0/0/1/10:10:/ok/aside:3:2",
		13: "1030 drop/9/0/0/0/0/0/2:0:1000000:0:at-least-once:0:0:5000/ok/;settle/7/0/0/0/0/0/3:1/ok/",
	}, map[string]wrong{
		"received too often":  {3, "receive/7/0/0/0/0/1/10:10:/ok/bb:2:1+aa:1:2"},
		"set aside too early": {3, "receive/7/0/0/0/0/1/10:10:/ok/aside:1:1+aside:2:2"},
		"set aside while hidden": {2,
			"receive/7/0/0/0/0/1/1:10:/ok/aa:1:1;receive/7/0/0/0/0/1/1:10:/ok/bb:2:1+aside:1:1"},
		"neither received nor set aside": {3, "receive/7/0/0/0/0/1/10:10:/ok/"},
		"numbered anew": {11,
			"move-task/9/0/0/0/0/1/4::0:0/ok/ee:1:1;receive/7/0/0/0/0/1/10:10:/ok/aa:3:1+aside:1:2"},
		"hidden though set aside":   {4, "visibility/7/0/0/0/0/1/1:1:9/ok/ok"},
		"received though set aside": {4, "receive/7/0/0/0/0/1/10:10:/ok/aa:1:2"},
		"another message moves":     {5, "transfer/9/0/0/0/0/1/7.0+1:bb::2:1:arn/ok/"},
		"its count is forgotten":    {5, "transfer/9/0/0/0/0/1/7.0+1:aa::2:0:arn/ok/"},
		"its age is forgotten":      {5, "transfer/9/0/0/0/0/1/7.0+1:aa::15:1:arn/ok/"},
		"its source is forgotten":   {5, "transfer/9/0/0/0/0/1/7.0+1:aa::2:1:/ok/"},
		"stored in two partitions": {5,
			stored + ";configure/9/1/0/0/0/0/1:0:1000000:0:at-least-once:0:0/ok/;transfer/9/1/0/0/0/1/7.0+1:aa::2:1:arn/ok/"},
		"settled though nobody stored it": {5, "expire/9/0/0/0/0/0//ok/"},
		"stored twice": {6,
			"settle/7/0/0/0/0/0/1:0/ok/;receive/9/0/0/0/0/1/10:10:/ok/aa:1:1+aa:2:1"},
		"two tasks at once": {7,
			"move-task/9/0/0/0/0/1/1:ee:1000:1/ok/;move-task/9/0/0/0/0/1/1:ff:0:0/ok/"},
		"faster than its rate":        {8, "move-task/9/0/0/0/0/0/3::0:0/ok/aside:1:1"},
		"a task that is not listed":   {8, "move-task/9/0/0/0/0/1/4::0:0/ok/"},
		"runs on after its last move": {11, "move-task/9/0/0/0/0/1/4::0:0/ok/ee:0:1"},
		"moved, and not counted":      {11, "move-task/9/0/0/0/0/1/4::0:0/ok/ee:1:0"},
		"ended, and runs":             {11, "move-task/9/0/0/0/0/1/2:ee:0:0/ok/"},
		"moved by a task that has ended": {11,
			"receive/7/0/0/0/0/1/10:10:/ok/aa:3:1+aside:2:2;move-task/9/0/0/0/0/0/3::0:0/ok/aside:2:1"},
		"given back, and still out of sight":    {12, "settle/7/0/0/0/0/0/2:1/ok/;receive/7/0/0/0/0/1/10:10:/ok/"},
		"a settle that a dropped queue refuses": {13, "drop/7/0/0/0/0/0//ok/;settle/7/0/0/0/0/0/3:1/ok/"},
	})
}

// TestNaiveQueueKnowsWhatForwardersAndKeysDo has a receiver without the key of a message, and a receiver that decides
// itself what has failed.
func TestNaiveQueueKnowsWhatForwardersAndKeysDo(t *testing.T) {
	requireAudited(t, []string{
		0: "1 configure/7/0/0/0/0/0/1:0:1000000:0:at-least-once:1:0/ok/;send/7/0/0/0/0/1/aa:::0/ok/aa:1:0:ok",
		1: "2 receive/7/0/0/0/0/1/1:0:/ok/locked",
		2: "3 receive/7/0/0/0/0/1/1:0::1/ok/aa:1:1;receive/7/0/0/0/0/1/1:10::1/ok/aa:1:2",
		3: "4 visibility/7/0/0/0/0/1/1:2:5/ok/ok;visibility/7/0/0/0/0/1/1:2:5:1/ok/ok+aside:1:1",
	}, map[string]struct {
		index    int
		commands string
	}{
		"nothing is locked":     {1, "receive/7/0/0/0/0/1/1:0:/ok/"},
		"not spared":            {2, "receive/7/0/0/0/0/1/1:0::1/ok/aa:1:1;receive/7/0/0/0/0/1/1:10::1/ok/aside:1:1"},
		"has not failed":        {3, "visibility/7/0/0/0/0/1/1:2:5/ok/ok+aside:1:1"},
		"has failed, and stays": {3, "visibility/7/0/0/0/0/1/1:2:5:1/ok/ok"},
	})
}

func TestNaiveQueueKnowsFetches(t *testing.T) {
	const first = "configure/7/0/0/0/0/0/1:0:1000000:0:at-least-once:0:0/ok/"
	requireAudited(t, []string{
		0: "1 " + first + ";fetch/7/0/0/0/0/1/message:aa:::0+message:bb:g::0/ok/aa:1:0:ok+bb:2:0:ok",
		1: "2 receive/7/0/0/0/0/1/10:0:/ok/aa:1:1+bb:2:1;delete/7/0/0/0/0/1/1:1/ok/ok",
		2: "3 fetch/7/0/0/0/0/1/message:aa:::0+deleted:bb+asked:bb+asked:cc/ok/aa:0:1:ok+bb:0:1:ok+cc:0:0:ok",
		3: "900003 fetch/7/0/0/0/0/1/message:aa:::0+message:bb:::0/ok/aa:0:1:ok+bb:3:0:ok",
	}, map[string]struct {
		index    int
		commands string
	}{
		"stored twice":    {2, "fetch/7/0/0/0/0/1/message:aa:::0/ok/aa:3:0:ok"},
		"not stored":      {0, first + ";fetch/7/0/0/0/0/1/message:aa:::0/ok/aa:0:1:ok"},
		"forgotten":       {2, "fetch/7/0/0/0/0/1/asked:bb/ok/bb:0:0:ok"},
		"kept for always": {3, "fetch/7/0/0/0/0/1/message:bb:::0/ok/bb:0:1:ok"},
	})
}

// TestNaiveQueueKnowsMessagesBehindASource has a FIFO queue to which two messages of a group are sent before an older
// one has come from its source.
func TestNaiveQueueKnowsMessagesBehindASource(t *testing.T) {
	const (
		first  = "configure/8/0/0/0/0/0/1:1:1000000:0:exactly-once:0:1210500000/ok/"
		apart  = 1 << 51
		second = "fetch/8/0/0/0/0/1/freed:g:%d+message:dd:g:d4:2+message:ee:g:d2:1/ok/dd:5:0:ok+ee:0:1:ok"
	)
	requireAudited(t, []string{
		0: "1 " + first + fmt.Sprintf(";send/8/0/0/0/0/1/aa:g:d1:1210500000+bb:g:d2:1210500000/ok/aa:%d:0:ok+bb:%d:0:ok",
			apart+1, apart+2),
		1: "2 fetch/8/0/0/0/0/1/message:cc:g:d3:1/ok/cc:3:0:ok;receive/8/0/0/0/0/1/10:10:/ok/cc:3:1;delete/8/0/0/0/0/1/3:1/ok/ok",
		2: "3 " + fmt.Sprintf(second, apart+1),
		3: "4 receive/8/0/0/0/0/1/10:10:/ok/aa:4:1+dd:5:1;delete/8/0/0/0/0/1/4:1+5:1/ok/ok+ok",
		4: "5 configure/8/0/0/0/0/0/2:1:1000000:0:exactly-once:0:0/ok/;receive/8/0/0/0/0/2/10:10:/ok/bb:6:1",
	}, map[string]struct {
		index    int
		commands string
	}{
		"does not wait":                         {1, "fetch/8/0/0/0/0/1/message:cc:g:d3:1/ok/cc:3:0:ok;receive/8/0/0/0/0/1/10:10:/ok/cc:3:1+aa:1:1"},
		"the one behind the marker is free too": {3, "receive/8/0/0/0/0/1/10:10:/ok/aa:4:1+bb:5:1"},
		"waits for a source that has ended": {4,
			"configure/8/0/0/0/0/0/2:1:1000000:0:exactly-once:0:0/ok/;receive/8/0/0/0/0/2/10:10:/ok/"},
		"the queue's delay is ignored":     {2, fmt.Sprintf(strings.Replace(second, "%d", "%d:100", 1), apart+1)},
		"stored although it was sent here": {2, "fetch/8/0/0/0/0/1/message:ee:g:d2:1/ok/ee:4:0:ok"},
	})
}

// TestNaiveQueueKnowsMessagesWithoutASource has a task that moves one message back, and fails because another came from
// nowhere. A consumer has that one when the last step of the task comes, which was proposed before the task ended.
func TestNaiveQueueKnowsMessagesWithoutASource(t *testing.T) {
	type wrong = struct {
		index    int
		commands string
	}
	requireAudited(t, []string{
		0: "1 configure/7/0/0/0/0/0/1:0:1000000:0:at-least-once:1:0/ok/;configure/9/0/0/0/0/0/1:0:1000000:0:at-least-once:0:0/ok/",
		1: "2 send/7/0/0/0/0/1/aa:::0/ok/aa:1:0:ok;send/9/0/0/0/0/1/bb:::0/ok/bb:1:0:ok",
		2: "3 receive/7/0/0/0/0/1/1:0:/ok/aa:1:1;receive/7/0/0/0/0/1/1:0:/ok/aside:1:1",
		3: "4 transfer/9/0/0/0/0/1/7.0+1:aa::2:1:arn/ok/;settle/7/0/0/0/0/0/1:0/ok/",
		4: "5 move-task/9/0/0/0/0/1/1:ee:0:0/ok/;move-task/9/0/0/0/0/0/3::0:0/ok/aside:1:2",
		5: "6 transfer/7/0/0/0/0/1/9.0+1:aa::0:0:/ok/;settle/9/0/0/0/0/0/1:0/ok/",
		6: "7 receive/9/0/0/0/0/1/1:10:/ok/bb:1:1;move-task/9/0/0/0/0/0/3::0:0/ok/",
		7: "8 move-task/9/0/0/0/0/1/4::0:0/ok/ee:3:1;move-task/9/0/0/0/0/1/4::0:0/ok/ee:3:1",
	}, map[string]wrong{
		"the one without a source moves": {4, "move-task/9/0/0/0/0/1/1:ee:0:0/ok/;move-task/9/0/0/0/0/0/3::0:0/ok/aside:1:1"},
		"fails, and has completed": {7,
			"move-task/9/0/0/0/0/1/4::0:0/ok/ee:3:1;move-task/9/0/0/0/0/1/4::0:0/ok/ee:1:1"},
	})
}

// TestNaiveQueueKnowsTurns gives a message back three times. It is the first twice, and then the last.
func TestNaiveQueueKnowsTurns(t *testing.T) {
	requireAudited(t, []string{
		0: "1 configure/7/0/0/0/0/0/1:0:1000000:0:at-least-once:0:0/ok/",
		1: "2 send/7/0/0/0/0/1/aa:::0+bb:::0+cc:::0/ok/aa:1:0:ok+bb:2:0:ok+cc:3:0:ok",
		2: "3 receive/7/0/0/0/0/1/1:0:/ok/aa:1:1",
		3: "4 receive/7/0/0/0/0/1/1:0:/ok/aa:1:2",
		4: "5 receive/7/0/0/0/0/1/1:0:/ok/aa:1:3",
		5: "6 receive/7/0/0/0/0/1/2:0:/ok/bb:2:1+cc:3:1",
	}, map[string]struct {
		index    int
		commands string
	}{
		"given back to the end":           {3, "receive/7/0/0/0/0/1/1:0:/ok/bb:2:1"},
		"received too often, and first":   {5, "receive/7/0/0/0/0/1/2:0:/ok/aa:1:4+bb:2:1"},
		"a message out of turn, and last": {5, "receive/7/0/0/0/0/1/1:0:/ok/cc:3:1"},
	})
}

func TestNaiveQueueKnowsDelays(t *testing.T) {
	requireAudited(t, []string{
		0: "1 configure/7/0/0/0/0/0/1:1:1000000:0:exactly-once:0:50/ok/",
		1: "2 send/7/0/0/0/0/1/aa:g:d:50/ok/aa:1:0:ok",
		2: "3 configure/7/0/0/0/0/0/2:1:1000000:0:exactly-once:0:9/ok/;receive/7/0/0/0/0/2/10:0:/ok/",
		3: "11 receive/7/0/0/0/0/2/10:100:/ok/aa:1:1",
		4: "12 configure/7/0/0/0/0/0/3:1:1000000:0:exactly-once:0:0/ok/;receive/7/0/0/0/0/3/10:0:/ok/",
	}, map[string]struct {
		index    int
		commands string
	}{
		"too early": {2, "configure/7/0/0/0/0/0/2:1:1000000:0:exactly-once:0:9/ok/;receive/7/0/0/0/0/2/10:0:/ok/aa:1:1"},
		"too late":  {3, "receive/7/0/0/0/0/2/10:100:/ok/"},
		"in flight": {4, "configure/7/0/0/0/0/0/3:1:1000000:0:exactly-once:0:0/ok/;receive/7/0/0/0/0/3/10:0:/ok/aa:1:2"},
	})
}

// The schedule sends a copy at 3000 and, because the leader is late, at 9101. A purge takes that one and leaves the
// schedule, which goes on at 12000.
func TestNaiveQueueKnowsSchedules(t *testing.T) {
	const (
		id       = "aa000000000000000000000000000000"
		send     = "send/7/0/0/0/0/1/" + id + ":::2800:schedule=each%0AUTC%20%40every%203s/ok/" + id
		at3000   = "f5f495d3edd580da9ff558fb2446a323"
		at12000  = "f9383ef1595f83a88972d7e8e7457dea"
		received = "receive/7/0/0/0/0/1/10:0:/ok/"
		goesOn   = "schedule/7/0/0/0/0/0/2251799813685249:"
	)
	requireAudited(t, []string{
		0: "1 configure/7/0/0/0/0/0/1:0:1000000:0:at-least-once:0:0:0:0:0:0:0:60000/ok/",
		1: "100 " + send + ":2251799813685249:0:ok",
		2: "3100 " + received + at3000 + ":2:1;delete/7/0/0/0/0/1/2:1/ok/ok",
		3: "9100 " + received + ";" + goesOn + "3000:6000/ok/;" + goesOn + "3000:7000/ok/",
		4: "9200 purge/7/0/0/0/0/1//ok/;" + goesOn + "9101:12000/ok/",
		5: "12100 " + received + at12000 + ":4:1;delete/7/0/0/0/0/1/2251799813685249:4294967295/ok/ok",
		6: "12200 delete/7/0/0/0/0/1/2251799813685249:4294967295/ok/handle-expired;" + goesOn + "12000:13000/ok/",
		7: "13200 delete/7/0/0/0/0/1/4:1/ok/ok;" + received,
	}, map[string]struct {
		index    int
		commands string
	}{
		"among the others":       {1, send + ":1:0:ok"},
		"with the schedule's id": {2, received + id + ":2:1"},
		"sent again":             {3, received + at3000 + ":3:1"},
		"lost by a purge":        {5, received},
		"cannot be ended": {5,
			received + at12000 + ":4:1;delete/7/0/0/0/0/1/2251799813685249:4294967295/ok/handle-expired"},
	})
}

func BenchmarkAudit(b *testing.B) {
	var entries []Applied
	var h []Operation
	for seed := uint64(1); len(h) < 100_000; seed += 7 {
		w, part := auditedSeed(seed)
		for _, e := range w.entries {
			e.Group = fmt.Sprintf("%d %s", seed, e.Group)
			entries = append(entries, e)
		}
		h = append(h, part...)
	}
	h = renumbered(h[:100_000:100_000])
	b.Run(fmt.Sprintf("%d operations, %d entries", len(h), len(entries)), func(b *testing.B) {
		for b.Loop() {
			Audit(entries, h)
		}
	})
}

// An operator has given up messages that no host can read. Nothing says which these were, so the rest of the partition
// is not judged.
func TestMessagesCanBeGivenUp(t *testing.T) {
	const a, b = "0a000000000000000000000000000000", "0b000000000000000000000000000000"
	audit := func(commands ...string) []Violation {
		var entries []Applied
		for i, text := range commands {
			at := int64(i) + 1
			entries = append(entries, Applied{Group: "slot-0", Index: uint64(at), AtMs: at, Seen: at, Commands: text})
		}
		return Audit(entries, nil).Violations
	}
	before := []string{
		"configure/7/0/0/0/0/0/1:0:60000:0:at-least-once:0:0/ok/",
		"send/7/0/0/0/0/1/" + a + ":::0/ok/" + a + ":1:0:ok",
		"fold/7/0/0/0/0/0//ok/1",
	}
	after := []string{
		"send/7/0/0/0/0/1/" + b + ":::0/ok/" + b + ":2:0:ok",
		"receive/7/0/0/0/0/1/1:9000:/ok/" + b + ":2:1",
	}
	none, one := []string{"give-up/7/0/0/0/0/0/1/ok/"}, []string{"give-up/7/0/0/0/0/0/1/ok/1"}
	require.Len(t, audit(slices.Concat(before, after)...), 1, "a message comes before the line that it has joined")
	require.Len(t, audit(slices.Concat(before, none, after)...), 1, "nothing was given up")
	require.Empty(t, audit(slices.Concat(before, one, after)...))
}

// Hosts of level 5 leave out the names of fields.
func TestReplicasMustSayTheSame(t *testing.T) {
	named := Applied{Commands: "delete/queue=7/partition=0/session=9/seq=4/lowWater=2/settings=1/seq=1:receive=3/ok/ok"}
	require.True(t, named.Same(&Applied{Commands: named.Commands, Seen: 1}))
	require.False(t, named.Same(&Applied{Commands: named.Commands, AtMs: 1}))
	require.False(t, named.Same(&Applied{Commands: strings.Replace(named.Commands, "ok/ok", "ok/handle-expired", 1)}))
	_, err := parseCommands(strings.Replace(named.Commands, "receive=", "received=", 1))
	require.ErrorContains(t, err, `field "receive" is called received`)
}
