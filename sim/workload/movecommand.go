package workload

import (
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"
)

// An operator makes one edge of a network with "chasqui move" (Edge.Typed): the way from a source, or the way back to a
// queue elsewhere. The ledger judges that edge like any other.

const (
	// oldKeyID is the operator's own access key at the other service. The queues here get that of sourceKeyID.
	oldKeyID = "AKIAOPERATOREXAMPLE"
	// oldRefused is the share of the operator's requests that fail there.
	oldRefused = 0.1
	// oldQuiet is how long the old queue must be unused before a move may end.
	oldQuiet = 5 * time.Minute
	// moveFolder is where the console has MoveFiles.
	moveFolder = "/data"
	// movePause is the mean time between two commands about a move that has begun.
	movePause = 5 * time.Second
	// typedChance is the share of networks with a fitting edge in which an operator makes it.
	typedChance = 0.5
	// backTime is how long the faults must last so that the 40 seconds of "move back" do not make a run much longer.
	backTime = 28 * time.Second
)

// MoveFiles returns the files that the console of Options.Mover needs. address is that of the application.
func MoveFiles(address string) map[string][]byte {
	key := func(id string) []byte { return encode(map[string]string{"key": id, "secret": sourceSecret}) }
	return map[string][]byte{
		"old.json": encode(map[string]string{"endpoint": "http://" + address, "region": regionElsewhere,
			"key_file": moveFolder + "/old-key"}),
		"old-key": key(oldKeyID), "fetch-key": key(sourceKeyID),
		appliedFiles[0]: appliedFile(0), appliedFiles[1]: appliedFile(1),
	}
}

// DrawMove has an operator make one edge in a part of the networks. faulty is how long the faults last.
func DrawMove(n *Network, random *rand.Rand, faulty time.Duration) {
	if random.Float64() >= typedChance {
		return
	}
	for _, i := range random.Perm(len(n.Edges)) {
		if e := &n.Edges[i]; n.mayType(e) && (e.Kind == SourceEdge || faulty >= backTime) {
			e.Typed = true
			return
		}
	}
}

// NeedsMover reports whether an operator types "chasqui move" or "chasqui queue webhook".
func (n *Network) NeedsMover() bool {
	return slices.ContainsFunc(n.Edges, func(e Edge) bool { return e.Typed || e.NewHeaders > 0 })
}

// mayType reports whether the command can make an edge. A queue that delivers exactly once takes no source once the
// cluster has given it a second partition.
func (n *Network) mayType(e *Edge) bool {
	return e.Kind == SourceEdge && !n.node(e.To).Exact || e.Kind == ForwardEdge && n.node(e.From).DeletedMs == 0
}

// typeMove carries out a command.
func (t *thread) typeMove(command ...string) Ending {
	addresses, err := t.env.Lookup(t.run.options.Endpoint)
	if err != nil {
		return Ending{}
	}
	if t.run.network.NeedsMover() { // other consoles may have no disk
		command = append(command, "--contexts="+moveFolder)
	}
	at := t.random.IntN(len(addresses))
	if silent := slices.Index(addresses, t.silent); silent >= 0 { // that machine may never return
		at = (silent + 1) % len(addresses)
	}
	command = append(command, "--endpoint=http://"+addresses[at])
	if key := t.client.key; key != nil {
		command = append(command, "--access-key="+key.ID, "--secret-key="+key.Secret)
	}
	end := t.run.options.Mover.Run(t.env, command, 0)
	if strings.Contains(end.Said, "no answer from http://"+addresses[at]) {
		t.silent = addresses[at]
	}
	return end
}

// insistOnMove types a command until it succeeds. It returns false if the thread must end before.
func (t *thread) insistOnMove(command ...string) bool {
	for ; t.working(); t.env.Sleep(t.jitter(restorePause)) {
		if end := t.typeMove(command...); end.Exited && end.Code == 0 {
			return true
		}
	}
	return false
}

const storedKeyFlag = "--key-file=" + moveFolder + "/fetch-key"

func (t *thread) startMove(e *edge) bool {
	return t.insistOnMove("move", "start", "--from=old", "--prefix="+e.To, "--fifo", storedKeyFlag)
}

// disturbMove types commands about a move while producers use the old queue.
func (t *thread) disturbMove(e *edge) {
	if !t.await(e.to) {
		return
	}
	pause := func() bool {
		t.env.Sleep(t.jitter(movePause))
		return t.run.phase() == producing
	}
	if pause() {
		if end := t.typeMove("move", "end", e.To); end.Exited && end.Code == 0 && t.env.Now() < oldQuiet {
			t.violation("the move has ended, and the old queue has not been unused for five minutes")
		}
	}
	if !pause() {
		return
	}
	if e.to.fifo() { // a forced end loses its order
		t.startMove(e)
		return
	}
	t.run.locked(func() { e.book.Touch(never) })
	t.typeMove("move", "end", e.To, "--force")
	t.env.Sleep(t.jitter(movePause / 2))
	t.startMove(e)
	t.outwait() // a request of the end may come late
	t.startMove(e)
}

// moveBack lets a queue give its messages to the one elsewhere. That one has no messages of its own, so none lose their
// order.
func (t *thread) moveBack(e *edge) bool {
	t.run.locked(func() { e.book.Touch(never) })
	done := t.insistOnMove("move", "back", e.From, "--to=old", "--fifo", "--force", storedKeyFlag)
	t.run.locked(func() { e.book.Touch(t.env.Now()) })
	return done
}

func hasOldKey(header http.Header) bool {
	return strings.HasPrefix(header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential="+oldKeyID+"/")
}

// showElsewhere answers the operator, who may only look at the other service. That shows the queue of the typed edge.
func (a *application) showElsewhere(env Env, action string, ask *sourceRequest) (status int, answer any) {
	e := a.run.edges[slices.IndexFunc(a.run.edges, func(e *edge) bool { return e.Typed })]
	name, url := e.From, ""
	if e.Kind == SourceEdge {
		name, url = e.To, a.run.sources[e.To].url
	} else {
		url = a.run.addressOf(e)
	}
	switch {
	case a.fails(oldRefused):
		return http.StatusServiceUnavailable, refusal{"ServiceUnavailable"}
	case action == "ListQueues":
		return http.StatusOK, map[string]any{"QueueUrls": []string{url}}
	case action == "GetQueueUrl" && ask.QueueName == name:
		return http.StatusOK, createAnswer{QueueURL: url}
	case action == "ListQueueTags" && ask.QueueURL == url:
		return http.StatusOK, struct{}{}
	case action == "GetQueueAttributes" && ask.QueueURL == url:
		attributes := map[string]string{"QueueArn": arn(path.Base(url)), "VisibilityTimeout": "30"}
		if strings.HasSuffix(name, fifoSuffix) {
			attributes["FifoQueue"] = "true"
		}
		if e.Kind == SourceEdge { // as the manual advises, it admits no new senders
			attributes["Policy"] = `{"Version":"2012-10-17","Statement":[{"Effect":"Deny","Principal":"*",` +
				`"Action":"sqs:SendMessage","Resource":"` + attributes["QueueArn"] + `","Condition":{"ArnNotLike":` +
				`{"aws:PrincipalArn":"arn:aws:iam::` + account + `:user/old-*"}}}]}`
		}
		return http.StatusOK, attributesAnswer{attributes}
	}
	return a.wrong(env, "%s of an operator: %+v", action, *ask)
}
