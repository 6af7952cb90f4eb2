package topics

import "chasqui/frontend/services/filter"

// addSubscription adds a subscription to a topic that is not shared yet.
func (t *topic) addSubscription(sub *subscription) {
	t.subscriptions = append(t.subscriptions, sub)
	if sub.filter == nil {
		return
	}
	protocol := sub.settings[subscriptionProtocol]
	if t.filters[protocol] == nil {
		t.filters[protocol] = filter.NewSet()
	}
	sub.filterIndex = t.filters[protocol].Add(sub.filter)
}

// passes reports whether the filter of one of the topic's subscriptions lets a new message pass. The first call matches
// the message with all filters. Calls for the same message must not be concurrent.
func (t *topic) passes(sub *subscription, m *published) bool {
	if sub.filter == nil {
		return true
	}
	if m.passed == nil {
		m.passed = map[string][]bool{}
		for protocol, set := range t.filters {
			m.passed[protocol] = set.Match(m.filterAttributes(), func() []byte { return m.Text(protocol) })
		}
	}
	return m.passed[sub.settings[subscriptionProtocol]][sub.filterIndex]
}

// matches reports whether the subscription's filter lets a stored message pass.
func (sub *subscription) matches(m *published) bool {
	return sub.filter == nil ||
		sub.filter.Matches(m.filterAttributes(), func() []byte { return m.Text(sub.settings[subscriptionProtocol]) })
}

func (m *published) filterAttributes() []filter.Attribute {
	attributes := make([]filter.Attribute, len(m.Attributes))
	for i, a := range m.Attributes {
		attributes[i] = filter.Attribute{Name: a.Name, DataType: a.DataType, Value: string(a.Value)}
	}
	return attributes
}
