// Package msgtrace follows a message through a topic or a queue: it finds all copies of the message, and what has
// happened to them. "chasqui msg trace" and the web console both show its results. A search changes nothing.
//
// A search visits its places in the direction in which messages move, so a message that moves meanwhile is still found:
//
//	archive -> waiting for a subscriber -> queue -> its deleted messages -> dead-letter queue -> its deleted messages
//
// A long search has several pages, each of which takes about a second. The cursor has its whole state, so any frontend
// can continue it. The cursor grants nothing: each page checks the permissions again.
//
//	msgtrace.go  the request and the response
//	cluster.go   what a search needs from a frontend
//	plan.go      which places are searched
//	search.go    searches them for copies
//	events.go    adds the history of each copy
//	cursor.go    the state between two pages
package msgtrace

import (
	"slices"
	"time"

	"chasqui/backend/history"
	"chasqui/frontend/peek"
	"chasqui/node/rpc"
)

// A request reaches a frontend in the same two ways as a peek.Scan: as protocol.TraceAction, or as this RPC method of
// operators. Either way it may name a queue, at which the search begins.
const Method rpc.Method = 119

// RPC is Method with the types of its request and its response.
var RPC = peek.OperatorMethod[Request, Page]{Number: Method}

// Request asks for one page of a search.
type Request struct {
	// Topic is the name or ARN of a topic at which the search begins, or "". If the request also names a queue, the
	// search covers both, and only one of them needs to exist.
	Topic string `json:"topic,omitempty"`
	// Query is an ID from SendMessage or Publish, or a text as in peek.Filter. An ID that no message has is then searched
	// for as a text, because it may be an order number.
	Query string `json:"query"`
	// Cursor is that of the previous page, and "" for the first.
	Cursor string `json:"cursor,omitempty"`
}

// Page is the response to a Request. The result of a search is the sum of its pages.
type Page struct {
	Copies []Copy  `json:"copies"`
	Events []Event `json:"events"`
	Gaps   []Gap   `json:"gaps"`
	// Searched has the places whose search has begun on this page.
	Searched []string `json:"searched"`
	// Examined is about how many messages the page has compared with the query.
	Examined int `json:"examined"`
	// Cursor is where the next page begins, and "" after the last.
	Cursor string `json:"cursor"`
}

// Add adds the next page. It keeps the events in order of time.
func (p *Page) Add(next *Page) {
	p.Copies = append(p.Copies, next.Copies...)
	p.Events = append(p.Events, next.Events...)
	slices.SortStableFunc(p.Events, func(a, b Event) int { return a.Time.Compare(b.Time) })
	p.Gaps = append(p.Gaps, next.Gaps...)
	p.Searched = append(p.Searched, next.Searched...)
	p.Examined += next.Examined
	p.Cursor = next.Cursor
}

// Copy is a message that a search has found.
type Copy struct {
	// Place says for people where the copy is. Account and Queue are set if that is a queue.
	Place   string `json:"place"`
	Account string `json:"account,omitempty"`
	Queue   string `json:"queue,omitempty"`
	// Subscription is set for a failed delivery. It is the ARN by which a replay names the subscription.
	Subscription string `json:"subscription,omitempty"`
	// Status says for people what has become of the copy, and who has done that.
	Status string `json:"status"`
	// The message has no receipt handle. In the archive of a topic, its State is Archived.
	peek.Message
}

// Archived is the state of a copy in the archive of a topic.
const Archived = "archived"

// Event is one moment in the life of a message in a queue. The events of a page are not in order.
type Event struct {
	Time      time.Time    `json:"time"`
	Queue     string       `json:"queue"`
	MessageID string       `json:"message_id"`
	Kind      history.Name `json:"kind"`
	Text      string       `json:"event"`
	RequestID string       `json:"request_id,omitempty"`
}

// Gap is something that a search has not covered. People read it as "WHAT PLACE: REASON".
type Gap struct {
	Kind   GapKind `json:"kind"`
	What   string  `json:"what"`
	Place  string  `json:"place"`
	Reason string  `json:"reason"`
}

// GapKind says why something was not searched.
type GapKind string

const (
	// NotStored means that there is nothing to search, as with the deleted messages of a queue that does not keep them.
	// After any other gap, there may be copies or events that the search has not returned.
	NotStored GapKind = "not-stored"
	// Denied means that the caller lacks a permission.
	Denied GapKind = "denied"
	// Failed means that messages or events could not be read or decrypted.
	Failed GapKind = "failed"
	// Limited means that the search has reached one of its limits.
	Limited GapKind = "limited"
)
