package workload

import (
	"encoding/json"
	"math/rand/v2"
	"net/http"
	"strconv"
)

// crashes are the answers of a function that has failed as a whole. Lambda and its emulator give them with status 200.
var crashes = []rawAnswer{
	{header: "X-Amz-Function-Error: Unhandled\r\n", body: "null"},
	{body: `{"errorMessage":"division by zero","errorType":"ZeroDivisionError"}`},
	{body: "Task timed out after 3.00 seconds"},
	{body: ""},
	{body: `{"batchItemFailures":[{"itemIdentifier":"unknown"}]}`},
}

// DrawBatchSizes gives most functions of a network a batch size below the default.
func DrawBatchSizes(n *Network, random *rand.Rand) {
	sizes := []int{0, 1, 1, 2, 3, 7}
	for i := range n.Edges {
		if e := &n.Edges[i]; e.Kind == PushEdge && e.Format == lambdaFormat {
			e.BatchSize = sizes[random.IntN(len(sizes))]
		}
	}
}

// invoked is a function of AWS Lambda. It may crash at its first message. After a failure on a FIFO queue it accepts
// nothing that follows. It must name all these messages as failed, but may forget the later ones of a failed group.
func (a *application) invoked(env Env, e *edge, body []byte) (status int, answer any) {
	var event struct {
		Records []struct {
			MessageID, Body   string
			Attributes        map[string]string
			MessageAttributes map[string]attributeValue
		}
	}
	if err := json.Unmarshal(body, &event); err != nil {
		return a.wrong(env, "an event that cannot be read: %v", err)
	}
	if e.BatchSize > 0 && len(event.Records) > e.BatchSize {
		return a.wrong(env, "%d records from %s, whose batch size is %d", len(event.Records), e.From, e.BatchSize)
	}
	var failures []map[string]string
	crashed, forgets, failedGroups := false, e.from.fifo() && a.random.IntN(2) == 0, map[string]bool{}
	for i, m := range event.Records {
		d := delivery{id: m.MessageID, body: m.Body, attributes: m.MessageAttributes}
		d.receives, _ = strconv.Atoi(m.Attributes["ApproximateReceiveCount"])
		_, taken, _ := a.run.deliver(e, d, env.Now(), a.random, !crashed && (failures == nil || !e.from.fifo()))
		if group := m.Attributes["MessageGroupId"]; !taken && !(forgets && failedGroups[group]) {
			crashed = crashed || i == 0 && a.random.IntN(2) == 0
			failures, failedGroups[group] = append(failures, map[string]string{"itemIdentifier": m.MessageID}), true
		}
	}
	if crashed {
		return http.StatusOK, crashes[a.random.IntN(len(crashes))]
	}
	return http.StatusOK, map[string]any{"batchItemFailures": failures}
}
