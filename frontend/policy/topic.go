package policy

// ServiceOfTopics is the principal that queue policies name, so that topics can send.
const ServiceOfTopics = "sns.amazonaws.com"

// TopicSendRequest returns the request by which a topic, given by its ARN and account, sends to a queue.
func TopicSendRequest(topic, topicAccount, account, queue string) *Request {
	return &Request{
		Principal: Principal{Service: ServiceOfTopics}, Action: "SendMessage", Account: account, Queue: queue,
		Context: func(key string) []string {
			switch key {
			case "aws:sourcearn":
				return []string{topic}
			case "aws:sourceaccount", "aws:sourceowner":
				return []string{topicAccount}
			case "aws:securetransport":
				return []string{"true"}
			}
			return nil
		},
	}
}

// NeedsMoreThan reports whether the policy has a condition on a key that the context of a request lacks. For a
// TopicSendRequest, only a frontend can then decide: it knows tags, organisations and the time.
func (p *Policy) NeedsMoreThan(r *Request) bool {
	for i := range p.statements {
		for _, c := range p.statements[i].conditions {
			if r.Context(c.key) == nil {
				return true
			}
		}
	}
	return false
}
