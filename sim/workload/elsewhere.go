package workload

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"strings"
)

// regionElsewhere has the queues at the ends of ForwardEdges. Their URLs do not name it.
const regionElsewhere = "eu-north-1"

// askElsewhere gives a request of the SQS API to the queue that it names: a source, or the end of a ForwardEdge.
func (a *application) askElsewhere(env Env, header http.Header, body []byte) (status int, answer any) {
	var ask sourceRequest
	if err := json.Unmarshal(body, &ask); err != nil {
		return a.wrong(env, "a request for a queue that cannot be read: %v", err)
	}
	action := strings.TrimPrefix(header.Get("X-Amz-Target"), targetPrefix)
	if hasOldKey(header) {
		return a.showElsewhere(env, action, &ask)
	}
	if s := a.run.sources[path.Base(ask.QueueURL)]; s != nil && s.url == ask.QueueURL {
		return s.answer(env, header, &ask)
	}
	e := a.run.edgeAt(ask.QueueURL)
	switch {
	case e == nil || e.Kind != ForwardEdge || !hasSourceKey(header):
		return a.wrong(env, "a request for %q, and its key has no such queue", ask.QueueURL)
	case !strings.Contains(header.Get("Authorization"), "/"+regionElsewhere+"/sqs/"):
		return a.wrong(env, "a request for %q in another region: %s", ask.QueueURL, header.Get("Authorization"))
	case a.fails(e.Refused / 2): // none of these is the fault of a message
		return []int{503, 400, 403, 400}[e.number%4], refusal{[]string{"ServiceUnavailable", "ThrottlingException",
			"AccessDenied", "KmsDisabled"}[e.number%4]}
	case action == "GetQueueAttributes":
		return http.StatusOK, attributesAnswer{map[string]string{"VisibilityTimeout": "30"}}
	case action != "SendMessageBatch" || len(ask.Entries) == 0 || len(ask.Entries) > batchMost:
		return a.wrong(env, "%s with %d entries for %s", action, len(ask.Entries), ask.QueueURL)
	}
	var result batchAnswer
	for _, m := range ask.Entries {
		if fifo := e.from.fifo(); fifo && m.MessageGroupID == "" || fifo != (m.MessageDeduplicationID != "") {
			return a.wrong(env, "a message for %s with group %q and deduplication id %q", ask.QueueURL, m.MessageGroupID,
				m.MessageDeduplicationID)
		}
		if code, senderFault := a.store(env, e, &m.sendFields); code != "" {
			result.Failed = append(result.Failed, failedAnswer{ID: m.ID, Code: code, SenderFault: senderFault})
		} else {
			result.Successful = append(result.Successful, sentAnswer{ID: m.ID})
		}
	}
	if a.fails(e.Silent) {
		a.run.loseAnswer(e, ask.Entries)
		return 0, nil
	}
	return http.StatusOK, result
}

// loseAnswer tells the ledger that the service does not learn the fate of forwarded messages.
func (r *Run) loseAnswer(e *edge, entries []sourceEntry) {
	for _, entry := range entries {
		token, _, _ := unpack(entry.MessageBody, entry.MessageAttributes) // deliver has reported a damaged message
		r.locked(func() {
			if m := r.ledger.Messages[token]; m != nil {
				m.LoseAnswer(e.book)
			}
		})
	}
}

// store stores a forwarded message, or returns the code of an error.
func (a *application) store(env Env, e *edge, m *sendFields) (code string, senderFault bool) {
	at, known := e.stored[m.MessageDeduplicationID]
	if known && env.Now()-at < dedupWindow {
		return "", false
	}
	// Two attempts with one deduplication id are one message, also if the first one is refused.
	d := delivery{id: m.MessageDeduplicationID, body: m.MessageBody, attributes: m.MessageAttributes}
	if d.id == "" {
		d.id = fmt.Sprintf("%016x", a.random.Uint64())
	}
	switch _, taken, poison := a.run.deliver(e, d, env.Now(), a.random, true); {
	case poison:
		return "InvalidMessageContents", true
	case !taken && a.random.IntN(2) == 0:
		return "KmsThrottled", true
	case !taken:
		return "InternalError", false
	case e.from.fifo():
		e.stored[d.id] = env.Now()
	}
	return "", false
}
