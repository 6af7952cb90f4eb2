package workload

import "fmt"

// SingleToken is what histories have as the body of the message that SendSingle sends with a number.
func SingleToken(number int) string { return fmt.Sprintf("%ssingle-%d", Canary, number) }

// SendSingle starts a client that sends one message with a text to a queue of the plan. Each message needs a number of
// its own.
func (r *Run) SendSingle(number int, queue, text string) {
	token := SingleToken(number)
	t := r.newThread(token, r.options.Plan.queue(queue))
	m := outgoing{token: token, body: bodyWith(token, text)}
	if t.queue.exact() {
		m.dedupID = "id-" + token
		m.explicit = true
	}
	if t.queue.FIFO() {
		m.group = token
	}
	r.begins(&r.producers)
	t.start(0, func(t *thread) {
		defer r.ended(&r.producers)
		// Like an application that knows the URL already, it needs no metadata host.
		for t.working() {
			r.locked(func() { t.url = r.urls[queue] })
			if t.url != "" {
				t.send([]outgoing{m})
				return
			}
			t.env.Sleep(createPause)
		}
	})
}
