package workload

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"chasqui/linearizability"
)

// Episode is something rare that one client does beside all others, on queues of its own. The client knows what must
// come of each step, and judges the service itself. It demands less after a request without an answer, which may still
// arrive.
type Episode string

// The episodes.
const (
	MissingTarget    Episode = "missing-target"     // the destination of a running move task is deleted
	MissingDead      Episode = "missing-dead"       // a dead-letter queue is deleted, and another is named later
	BarredSubscriber Episode = "barred-subscriber"  // a queue gets nothing of a topic until its owner agrees
	Resubscribes     Episode = "resubscribes"       // a queue is subscribed again and again
	Purges           Episode = "purges"             // a queue is purged again and again, and then deleted
	LeaderlessPurges Episode = "leaderless-purges"  // the same for a queue without a leader
	Refusals         Episode = "refusals"           // settings are asked for that do not go together
	Upload           Episode = "upload"             // a webhook brings a body that is no text
	EmptyCheck       Episode = "source-empty-check" // a source is looked at as before the end of a move
	Flood            Episode = "flood"              // messages pile up while a disk is full
	GroupScopes      Episode = "group-scopes"       // message groups of a FIFO topic use the same deduplication IDs
	TypedMove        Episode = "typed-move"         // an operator moves messages with "chasqui msg move"
	TypedApply       Episode = "typed-apply"        // an operator changes a subscription with "chasqui queue apply"
	TypedRedrive     Episode = "typed-redrive"      // an operator empties a shared queue with "chasqui dlq redrive"
	LongDelay        Episode = "long-delay"         // a message is still delayed when a backup is restored
	GoneServer       Episode = "gone-server"        // a server answers pushes with 410, and later wants them again
)

// EpisodePrefix begins the names of the queues and topics of episodes.
const EpisodePrefix = "episode-"

// episodeRow is all that plans know of an episode.
type episodeRow struct {
	kind Episode
	run  func(*episode)
	// chance is the share of the plans that have the episode, of those that can. With 0, package scenario adds it.
	chance float64
	// needs, if not nil, reports whether a network has what the episode uses.
	needs func(*Network) bool
	// feature is the name in Plan.Features, if the episode has one besides "episodes".
	feature string
}

// episodeRows has the episodes in the order of the draw. A new row goes to the end.
var episodeRows = []episodeRow{
	{kind: MissingTarget, run: (*episode).missingTarget, chance: episodeChance},
	{kind: MissingDead, run: (*episode).missingDead, chance: episodeChance},
	{kind: BarredSubscriber, run: (*episode).barredSubscriber, chance: episodeChance},
	{kind: Purges, run: (*episode).purges, chance: episodeChance},
	{kind: LeaderlessPurges, run: (*episode).purges, chance: rareEpisodeChance},
	{kind: Refusals, run: (*episode).refusals, chance: episodeChance},
	{kind: Upload, run: (*episode).upload, chance: episodeChance},
	{kind: Resubscribes, run: (*episode).resubscribes, chance: episodeChance},
	{kind: EmptyCheck, run: (*episode).emptyCheck, chance: 0.5, needs: (*Network).checksEmpty},
	{kind: GroupScopes, run: (*episode).groupScopes, chance: episodeChance},
	{kind: TypedMove, run: (*episode).typedMove, chance: 2 * episodeChance, needs: (*Network).NeedsMover},
	{kind: GoneServer, run: (*episode).goneServer, chance: episodeChance, needs: (*Network).NeedsApplication},
	{kind: TypedApply, run: (*episode).typedApply, chance: 2 * episodeChance, needs: (*Network).hasFreeMover,
		feature: "apply-command"},
	{kind: TypedRedrive, run: (*episode).typedRedrive, chance: 2 * episodeChance, needs: (*Network).hasFreeMover,
		feature: "redrive-command"},
	{kind: Flood, run: (*episode).flood},
	{kind: LongDelay, run: (*episode).longDelay},
}

// row returns the row of an episode, or an empty row if there is no such episode.
func (e Episode) row() episodeRow {
	if i := slices.IndexFunc(episodeRows, func(row episodeRow) bool { return row.kind == e }); i >= 0 {
		return episodeRows[i]
	}
	return episodeRow{}
}

func (row episodeRow) fits(n *Network) bool { return row.needs == nil || row.needs(n) }

func (n *Network) checksEmpty() bool {
	return slices.ContainsFunc(n.Edges, func(e Edge) bool { return e.checksEmpty() })
}

// hasFreeMover is false with "move back", which keeps the console busy for most of the time that clients have.
func (n *Network) hasFreeMover() bool {
	return n.NeedsMover() && !slices.ContainsFunc(n.Edges, func(e Edge) bool { return e.Typed && e.Kind == ForwardEdge })
}

const (
	// episodeChance is the share of plans that have an episode, for each of them.
	episodeChance = 0.15
	// rareEpisodeChance is the same for an episode that few plans can have.
	rareEpisodeChance = 0.7
	// episodeStart is the mean time at which an episode begins.
	episodeStart = 4 * time.Second
	// episodePatience is how long after the end of production one step of an episode may take.
	episodePatience = 40 * time.Second
)

// DrawEpisodes gives a plan some episodes. leaderless says that a queue without a leader would keep its messages.
// endsMove says that a move may end, for which EmptyCheckTime is too short.
func DrawEpisodes(plan *Plan, random *rand.Rand, leaderless, endsMove bool) {
	for _, row := range episodeRows {
		chosen := false
		switch {
		case row.chance == 0 || !row.fits(&plan.Network):
		case row.kind == EmptyCheck:
			chosen = !endsMove && random.IntN(int(1/row.chance)) == 0
		default:
			chosen = random.Float64() < row.chance && (row.kind != LeaderlessPurges || leaderless)
		}
		if chosen {
			plan.Episodes = append(plan.Episodes, row.kind)
		}
	}
}

// episode is the client of an Episode.
type episode struct {
	*thread
	kind Episode
	// suffix is fifoSuffix if the episode uses FIFO queues.
	suffix string
	sent   int
	// patience is episodePatience, unless the episode needs more.
	patience time.Duration
}

func (r *Run) startEpisodes() {
	for _, kind := range r.options.Plan.Episodes {
		r.begins(&r.movers)
		r.start(EpisodePrefix+string(kind), &Queue{Name: EpisodePrefix + string(kind), Exempt: true}, func(t *thread) {
			defer r.ended(&r.movers)
			t.drains = true
			t.client.tried = r.triedUnrecorded
			t.env.Sleep(t.jitter(episodeStart))
			kind.row().run(&episode{thread: t, kind: kind, patience: episodePatience})
		})
	}
}

// triedUnrecorded counts a request that is in no history.
func (r *Run) triedUnrecorded(action string, succeeded bool) {
	r.tried(action, succeeded)
	if slices.Contains([]string{"SendMessage", "Publish", "Subscribe"}, action) {
		r.locked(func() { r.unrecordedMessages += 3 }) // a message passes three queues at most
	}
}

// EpisodeMessages returns how many messages all queues together can have stored for episodes, for Network.Trial and
// for Run.Call.
func (r *Run) EpisodeMessages() (most int) {
	r.locked(func() { most = r.unrecordedMessages })
	return most
}

// mayBeFIFO lets half of the episodes use FIFO queues.
func (e *episode) mayBeFIFO() {
	if e.chance(0.5) {
		e.suffix = fifoSuffix
	}
}

// named returns the name of one of the episode's queues.
func (e *episode) named(role string) string { return e.queue.Name + "-" + role + e.suffix }

// make creates a queue with attributes, which are names and values, and returns its URL.
func (e *episode) make(role string, attributes ...string) string {
	request := createRequest{QueueName: e.named(role), Attributes: pairs(attributes)}
	if e.suffix != "" {
		request.Attributes["FifoQueue"] = "true"
	}
	var made createAnswer
	e.do("CreateQueue", request, &made)
	return made.QueueURL
}

func pairs(list []string) map[string]string {
	m := map[string]string{}
	for i := 0; i < len(list); i += 2 {
		m[list[i]] = list[i+1]
	}
	return m
}

// remove deletes a queue. It reports whether the service has said that it has done all of it.
func (e *episode) remove(url string) (whole bool) {
	e.insist(func() reply {
		r := e.ensureDeleted(url)
		whole = r.outcome == linearizability.OK && r.code != noSuchQueue
		return r
	})
	return whole
}

// body returns a body that no other message has.
func (e *episode) body() string {
	e.sent++
	return Canary + e.name + strings.Repeat("+", e.sent)
}

// put sends some messages, and returns their bodies.
func (e *episode) put(url string, count int) (bodies []string) {
	for range count {
		fields := sendFields{MessageBody: e.body()}
		if e.suffix != "" {
			fields.MessageGroupID, fields.MessageDeduplicationID = "group", fields.MessageBody
		}
		e.do("SendMessage", sendRequest{QueueURL: url, sendFields: fields}, nil)
		bodies = append(bodies, fields.MessageBody)
	}
	return bodies
}

// peer receives messages, which come again after two seconds.
func (e *episode) peer(url string) []receivedMessage {
	var answer receiveAnswer
	request := receiveRequest{QueueURL: url, MaxNumberOfMessages: batchMost, WaitTimeSeconds: 1, VisibilityTimeout: new(2)}
	if r := e.call("ReceiveMessage", request, time.Second, &answer); r.outcome != linearizability.OK {
		e.env.Sleep(e.jitter(idlePause))
	}
	return answer.Messages
}

// take receives and deletes messages, and returns their bodies.
func (e *episode) take(url string) (bodies []string) {
	for _, m := range e.peer(url) {
		bodies = append(bodies, m.Body)
		e.call("DeleteMessage", handleRequest{QueueURL: url, ReceiptHandle: m.ReceiptHandle}, 0, nil)
	}
	return bodies
}

// until repeats a step until it reports success. It is a violation if that takes too long after the faults.
func (e *episode) until(what string, step func() bool) bool {
	for since := e.env.Now(); e.working(); {
		if step() {
			return true
		}
		if e.run.phase() == producing {
			since = e.env.Now()
		} else if e.env.Now()-since > e.patience {
			e.violation("the client timed out waiting for %s", what)
			break
		}
	}
	return false
}

// expect calls take until all of some messages have come. In a FIFO queue they must keep their order.
func (e *episode) expect(what string, bodies []string, take func() []string) bool {
	bodies = slices.Clone(bodies)
	return e.until(what, func() bool {
		for _, body := range take() {
			at := slices.Index(bodies, body)
			if at > 0 && e.suffix != "" {
				e.violation("of %s, %s arrived before %s", what, body, bodies[0])
			}
			if at >= 0 {
				bodies = slices.Delete(bodies, at, at+1)
			}
		}
		return len(bodies) == 0
	})
}

// from returns a function that takes messages from a queue.
func (e *episode) from(url string) func() []string { return func() []string { return e.take(url) } }
