package frontend

import (
	"chasqui/backend/queue"
	"chasqui/frontend/protocol"
)

// This file counts requests for the usage reports of accounts ("chasqui usage"). The backend's slots, which store the
// messages, count sends, receives, deletes and visibility changes themselves. The frontend counts all other requests,
// and package bills reports them to the slots periodically.

// emptyReceive is the action name under which a receive that returns no messages is billed.
const emptyReceive = "EmptyReceive"

// countedBySlots are the actions that the slots count (backend/queue/billing_counters.go). The exception is a receive
// that returns no messages, which the frontend counts.
var countedBySlots = map[string]bool{
	"SendMessage": true, "SendMessageBatch": true, "ReceiveMessage": true, "DeleteMessage": true,
	"DeleteMessageBatch": true, "ChangeMessageVisibility": true, "ChangeMessageVisibilityBatch": true,
}

// bill counts a successful request, unless the slots count it. Requests of operators are free.
func (o *observer) bill(c *caller, action string, response protocol.Response) {
	if c.isOperator() {
		return
	}

	count := queue.RequestCount{Payer: payerOf(&c.requestState), Action: action, Requests: 1}
	received, isReceive := response.(*protocol.ReceiveMessageResponse)
	switch {
	case c.serviceOp != nil: // a request to a service's API, such as SNS: the service says what it costs
		count.Account, count.Name, count.Requests = c.serviceOp.Usage()
		if count.Requests == 0 {
			return
		}
	case isReceive && len(received.Messages) == 0:
		count.Action = emptyReceive
		count.Account, count.Name = c.namedQueue()
	case countedBySlots[action]:
		return
	default:
		count.Account, count.Name = c.namedQueue()
	}

	// The queue's owner pays for an anonymous caller, and for a request that needed no authorization. The slots apply the
	// same rule.
	isAnonymous := count.Payer == ""
	if !c.needsAuthorization() || isAnonymous {
		count.Payer = count.Account
	}
	o.bills.Add(count)
}

// payerOf returns the account that pays for a request. If the caller has assumed an IAM role, the result names the role
// too.
func payerOf(state *requestState) string {
	if state.role == "" {
		return state.account
	}
	return queue.RolePayer(state.account, state.role)
}
