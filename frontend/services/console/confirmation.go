package console

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend"
	"chasqui/frontend/consequence"
	"chasqui/frontend/peek"
	"chasqui/frontend/precondition"
	"chasqui/frontend/protocol"
	"chasqui/frontend/services/sns"
)

// The console does not execute an action that erases or strands messages (package consequence) at the first request.
// It responds with what would happen. The page shows that, lets the user type the name of the queue or the topic, and
// repeats the request with that name in acceptHeader.

const acceptHeader = "Chasqui-Accept"

// question is the response to an action that needs a confirmation.
type question struct {
	refusal
	// Name is what the user must type.
	Name string `json:"name"`
}

// questionAbout returns nil if an action may be executed.
func (c *Console) questionAbout(r *http.Request, v *frontend.Visitor, action string, body []byte) *question {
	change, name := changeOf(action, body)
	// The dialog of a purge has shown the messages, and the user has typed the name.
	if name == "" || action == "PurgeQueue" || r.Header.Get(acceptHeader) == name {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), askTimeout)
	defer cancel()
	review := &consequence.Review{Service: visitorFacts{console: c, request: r, visitor: v}}
	found := review.Of(ctx, change)
	isRejected := slices.ContainsFunc(found, func(c consequence.Consequence) bool { return c.IsRejected })
	texts := consequence.Questions(found)
	if isRejected || len(texts) == 0 { // the API explains a rejection
		return nil
	}
	message := fmt.Sprintf("Not done yet: %s. Type %s to confirm.", strings.Join(texts, "; "), name)
	return &question{refusal{http.StatusBadRequest, "NotConfirmed", message}, name}
}

// changeOf returns the change that a request makes, and the name of its queue or topic. The name is "" if the request
// has none, or is malformed.
func changeOf(action string, body []byte) (change consequence.Change, name string) {
	change.Action = action
	if _, isSQS := protocol.ActionNamed(action); !isSQS {
		form, _ := url.ParseQuery(string(body)) // it returns all parameters that are well-formed
		change.Target = form.Get("TopicArn") + form.Get("SubscriptionArn")
		change.Attributes = map[string]string{form.Get("AttributeName"): form.Get("AttributeValue")}
		if topic, err := sns.ParseTopicARN("TopicArn", change.Target); err == nil {
			return change, topic.Topic
		}
		subscription, _ := sns.ParseSubscriptionARN(change.Target) // zero if it is none
		return change, subscription.Topic
	}

	var request struct {
		QueueURL         string `json:"QueueUrl"`
		Attributes, Tags map[string]string
		TagKeys          []string
		Request          string // of a take
	}
	if json.Unmarshal(body, &request) != nil {
		return change, ""
	}
	change.Target, change.Attributes = request.QueueURL, request.Attributes
	change.Tags, change.RemovedTags = request.Tags, request.TagKeys
	change.Take = new(peek.Take)
	if action == protocol.TakeAction && json.Unmarshal([]byte(request.Request), change.Take) != nil {
		return change, ""
	}
	return change, request.QueueURL[strings.LastIndex(request.QueueURL, "/")+1:]
}

// visitorFacts implements consequence.Service with the permissions of a visitor.
type visitorFacts struct {
	console *Console
	request *http.Request
	visitor *frontend.Visitor
}

// call executes an action without the headers of the visitor's own one, such as its precondition.
func (f visitorFacts) call(ctx context.Context, action, include string, request, response any) error {
	r := f.request.Clone(ctx)
	r.Header.Del(precondition.Header)
	r.Header.Set(consequence.IncludeHeader, include)
	err := f.console.call(r, f.visitor, action, request, response)
	if known, ok := errors.AsType[*refusal](err); ok {
		if known.Code == "QueueDoesNotExist" || known.Status == http.StatusNotFound {
			return consequence.ErrNotFound
		}
	}
	return err
}

func (f visitorFacts) QueueAttributes(ctx context.Context, queueURL string,
	names ...string) (map[string]string, error) {
	if to, isARN := queue.ParseARN(queueURL); isARN {
		queueURL = f.visitor.Base + "/" + to.Account + "/" + to.Name
	}
	var response struct{ Attributes map[string]string }
	request := map[string]any{"QueueUrl": queueURL, "AttributeNames": names}
	err := f.call(ctx, "GetQueueAttributes", "", request, &response)
	return response.Attributes, err
}

func (f visitorFacts) QueueTags(ctx context.Context, queueURL string) (map[string]string, error) {
	var response struct{ Tags map[string]string }
	err := f.call(ctx, "ListQueueTags", "", map[string]string{"QueueUrl": queueURL}, &response)
	return response.Tags, err
}

// DeadLetterSources returns the first page of them, which is enough to ask about.
func (f visitorFacts) DeadLetterSources(ctx context.Context, queueURL string) ([]string, error) {
	var response struct{ QueueURLs []string }
	err := f.call(ctx, "ListDeadLetterSourceQueues", "", map[string]string{"QueueUrl": queueURL}, &response)
	return response.QueueURLs, err
}

func (f visitorFacts) Scan(ctx context.Context, queueURL string, scan *peek.Scan) (*peek.Page, error) {
	document, err := json.Marshal(scan)
	if err != nil {
		return nil, err
	}
	var response struct{ Result string }
	request := map[string]string{"QueueUrl": queueURL, "Request": string(document)}
	if err := f.call(ctx, protocol.ScanAction, "", request, &response); err != nil {
		return nil, err
	}
	page := new(peek.Page)
	return page, json.Unmarshal([]byte(response.Result), page)
}

func (f visitorFacts) SNSAttributes(ctx context.Context, arn, include string) (map[string]string, error) {
	action, request := "GetSubscriptionAttributes", url.Values{"SubscriptionArn": {arn}}
	if _, err := sns.ParseTopicARN("TopicArn", arn); err == nil {
		action, request = "GetTopicAttributes", url.Values{"TopicArn": {arn}}
	}
	var response struct{ Attributes []protocol.Pair }
	if err := f.call(ctx, action, include, request, &response); err != nil {
		return nil, err
	}
	shown := map[string]string{}
	for _, a := range response.Attributes {
		shown[a.Name] = a.Value
	}
	return shown, nil
}

func (f visitorFacts) Subscriptions(ctx context.Context) (all []consequence.Subscription, err error) {
	for request := (url.Values{}); ; {
		var page sns.ListSubscriptionsResponse
		if err := f.call(ctx, "ListSubscriptions", "", request, &page); err != nil {
			return nil, err
		}
		for _, s := range page.Subscriptions {
			all = append(all, consequence.Subscription{ARN: s.SubscriptionArn, TopicARN: s.TopicArn, Endpoint: s.Endpoint})
		}
		if page.NextToken == "" {
			return all, nil
		}
		request.Set("NextToken", page.NextToken)
	}
}
