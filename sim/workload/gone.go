package workload

import (
	"net/http"
	"slices"
	"strconv"
	"time"
)

const (
	// gonePath is where the application is the server of GoneServer.
	gonePath = "/gone"
	// goneProbes is how many messages in a row show that pushes have not stopped. Each frontend must get the status 410
	// itself, and then still ends the receive that it has begun.
	goneProbes = 10
	// goneQuiet is how long the client waits for the push of each of them.
	goneQuiet = 500 * time.Millisecond
	// goneBackoff is how long a push may wait that has failed often.
	goneBackoff = time.Minute
)

// goneServer answers 410 until it is back. It keeps the bodies that it has got.
type goneServer struct {
	back           bool
	refused, taken []string
}

// answerGone returns the status for a push to gonePath.
func (r *Run) answerGone(body string) (status int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.gone.back {
		r.gone.taken = append(r.gone.taken, body)
		return http.StatusOK
	}
	r.gone.refused = append(r.gone.refused, body)
	return http.StatusGone
}

// goneServer: pushes stop after the status 410, and all messages arrive after the owner has set an attribute.
func (e *episode) goneServer() {
	if e.run.address == "" {
		return
	}
	server := &e.run.gone
	url := e.make("queue", "ChasquiPushUrl", "http://"+e.run.address+gonePath,
		"ChasquiPushTimeout", strconv.Itoa(pushTimeoutSeconds), "VisibilityTimeout", strconv.Itoa(nodeVisibilitySeconds))
	bodies := e.put(url, 1)
	allIn := func(list *[]string) (all bool) {
		e.run.locked(func() {
			all = !slices.ContainsFunc(bodies, func(body string) bool { return !slices.Contains(*list, body) })
		})
		return all
	}
	for e.run.phase() == producing && !allIn(&server.refused) {
		e.env.Sleep(awaitPause)
	}
	for len(bodies) < goneProbes && allIn(&server.refused) {
		bodies = append(bodies, e.put(url, 1)...)
		e.env.Sleep(goneQuiet)
	}
	if allIn(&server.refused) && e.run.calm() { // a fault can lose the answer, or the frontend that knows it
		e.violation("%d messages in a row were pushed to a server that responds with 410", len(bodies))
	}
	e.run.locked(func() { server.back = true })
	e.set(url, changedAttribute, strconv.Itoa(retentionFirst))
	e.patience += goneBackoff
	e.until("the pushes to a server that had answered 410", func() bool {
		e.env.Sleep(awaitPause)
		return allIn(&server.taken)
	})
	e.remove(url)
}
