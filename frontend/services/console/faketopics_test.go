package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"chasqui/frontend/consequence"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
	"chasqui/metadata/catalog"
)

// addTopics invents topics. They are records of queues, as in a real system.
func (f *fake) addTopics() {
	f.addTopicRecord(catalog.TopicRecord(".signer"), nil)
	f.addTopicRecord(catalog.TopicRecord("orders"), map[string]string{"DisplayName": "Orders of the shop"})
	for i, settings := range []map[string]string{
		{"Protocol": "sqs", "Endpoint": f.arn("invoices"), "RawMessageDelivery": "true"},
		{"Protocol": "sqs", "Endpoint": f.arn("emails"),
			"FilterPolicy": `{"country":["DE","FR"],"total":[{"numeric":[">=",100]}]}`},
		{"Protocol": "sqs", "Endpoint": f.arn("gone"), "RedrivePolicy": `{"deadLetterTargetArn":"` +
			f.arn("orders-dead") + `"}`},
		{"Protocol": "https", "Endpoint": "https://partner.example.org/orders?from=<b>chasqui</b>",
			"PendingConfirmation": "true"},
	} {
		q := f.addTopicRecord(catalog.SubscriptionRecord("orders", fmt.Sprintf("0f8d7a2c-0000-8000-8000-%012d", i)), settings)
		q.messages = fakeMessages(q.record.Name, i*3, f.began)
	}
	f.addTopicRecord(catalog.TopicRecord("payments.fifo"), nil)
}

func (f *fake) addTopicRecord(name string, settings map[string]string) *fakeQueue {
	text, _ := json.Marshal(settings) // texts
	record := &catalog.Queue{ID: uint64(2000 + len(f.queues)), Account: fakeAccount, Name: name, Slots: []uint16{0}}
	record.Attributes.Topic = string(text)
	f.queues[name] = &fakeQueue{record: record}
	return f.queues[name]
}

// visitTopic does as much of SNS as the pages use. f.mu is held.
func (f *fake) visitTopic(action, include string, body []byte) (status int, answer []byte) {
	form, err := url.ParseQuery(string(body))
	if err != nil {
		return http.StatusBadRequest, []byte(`{"message":"no form"}`)
	}
	if action == "ListSubscriptions" {
		return http.StatusOK, []byte("{}")
	}
	arn := strings.Split(form.Get("TopicArn")+form.Get("SubscriptionArn"), ":")
	topic := catalog.TopicRecord(arn[min(5, len(arn)-1)])
	if action != "CreateTopic" && f.queues[topic] == nil {
		return http.StatusNotFound,
			[]byte(`{"__type":"com.amazonaws.sqs#NotFoundException","message":"Topic does not exist"}`)
	}
	if strings.Contains(string(body), "ChasquiDryRun") {
		return http.StatusOK, []byte("{}")
	}
	if include != "" {
		waiting := 0
		for name, q := range f.queues {
			if strings.HasPrefix(name, catalog.SubscriptionRecord(arn[5], strings.Join(arn[6:], ""))) {
				waiting += len(q.messages)
			}
		}
		counts := sns.Attributes{{Name: consequence.WaitingAttribute, Value: fmt.Sprint(waiting)}}
		answer, _ = json.Marshal(sns.AttributesResponse{Attributes: counts}) // texts
		return http.StatusOK, answer
	}
	if action == "GetSubscriptionAttributes" {
		return http.StatusOK, []byte("{}")
	}
	if action != "GetTopicAttributes" {
		f.actions, f.last = append(f.actions, action), body
	}
	attributes := map[string]string{}
	for i := 1; form.Has(fmt.Sprintf("Attributes.entry.%d.key", i)); i++ {
		attributes[form.Get(fmt.Sprintf("Attributes.entry.%d.key", i))] = form.Get(fmt.Sprintf("Attributes.entry.%d.value",
			i))
	}
	switch action {
	case "GetTopicAttributes":
		shown := sns.Attributes{{Name: "TopicArn", Value: form.Get("TopicArn")}}
		var settings map[string]string
		_ = json.Unmarshal([]byte(f.queues[topic].record.Attributes.Topic), &settings) // addTopicRecord has made it
		for name, value := range settings {
			shown = append(shown, protocol.Pair{Name: name, Value: value})
		}
		answer, _ = json.Marshal(sns.AttributesResponse{Attributes: shown}) // texts
		return http.StatusOK, answer
	case "CreateTopic":
		f.addTopicRecord(catalog.TopicRecord(form.Get("Name")), attributes)
	case "Subscribe":
		attributes["Protocol"], attributes["Endpoint"] = form.Get("Protocol"), form.Get("Endpoint")
		f.addTopicRecord(catalog.SubscriptionRecord(arn[5], fmt.Sprintf("id-%d", len(f.queues))), attributes)
	case "SetSubscriptionAttributes":
		q := f.queues[catalog.SubscriptionRecord(arn[5], arn[6])]
		var settings map[string]string
		_ = json.Unmarshal([]byte(q.record.Attributes.Topic), &settings) // addTopicRecord has made it
		settings[form.Get("AttributeName")] = form.Get("AttributeValue")
		text, _ := json.Marshal(settings)
		q.record.Attributes.Topic = string(text)
	case "Unsubscribe":
		delete(f.queues, catalog.SubscriptionRecord(arn[5], arn[6]))
	case "DeleteTopic":
		delete(f.queues, topic)
	}
	return http.StatusOK, []byte("{}")
}
