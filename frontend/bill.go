package frontend

import (
	"chasqui/backend/queue"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/frontend/services/sts"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

// emptyReceive is the action of receives without messages on a bill.
const emptyReceive = "EmptyReceive"

// countedBySlots are the actions that the partitions of a queue count, with its messages (backend/queue/counters.go). A
// receive without messages is an exception.
var countedBySlots = map[string]bool{
	"SendMessage": true, "SendMessageBatch": true, "ReceiveMessage": true, "DeleteMessage": true,
	"DeleteMessageBatch": true, "ChangeMessageVisibility": true, "ChangeMessageVisibilityBatch": true,
}

// bill counts a request that was carried out, unless slots do that. What operators and the service itself ask for costs
// nothing.
func (s *Server) bill(c *caller, action string, request protocol.Request, response protocol.Response) {
	if c.operator != "" || c.service == sts.Service || s.records.Level() < feature.Billing {
		return
	}
	asked := queue.Asked{Payer: s.payerOf(&c.work), Action: action, Requests: 1}
	if c.service == policy.SNS {
		asked.Account, asked.Name, asked.Requests = ofTopic(c, request)
	} else {
		received, receives := response.(*protocol.ReceiveMessageResponse)
		switch {
		case receives && len(received.Messages) == 0:
			asked.Action = emptyReceive
		case countedBySlots[action]:
			return
		}
		asked.Account, asked.Name = c.queueNamed()
	}
	if c.action == "" || asked.Payer == "" { // as for messages
		asked.Payer = asked.Account
	}
	s.bills.Add(asked)
}

// payerOf returns the account that pays for a request, with the caller's role if slots count roles apart.
func (s *Server) payerOf(w *work) string {
	if w.role == "" || s.records.Level() < feature.RolePayers {
		return w.account
	}
	return queue.RolePayer(w.account, w.role)
}

// ofTopic returns the topic that a request of SNS is about, and how many requests it is billed for.
func ofTopic(c *caller, request protocol.Request) (account, record string, requests uint64) {
	account, topic, bytes := c.ofTopics.Of.Account, c.ofTopics.Of.Topic, 0
	switch q := request.(type) {
	case *sns.CreateTopicRequest:
		topic = q.Name
	case *sns.PublishRequest:
		bytes = q.Size()
	case *sns.PublishBatchRequest:
		for i := range q.PublishBatchRequestEntries {
			bytes += q.PublishBatchRequestEntries[i].Size()
		}
	}
	if topic != "" {
		record = catalog.TopicRecord(topic)
	}
	if account == "" {
		account = c.account
	}
	return account, record, queue.BilledRequests(uint64(bytes))
}
