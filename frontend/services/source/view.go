package source

import (
	"chasqui/backend"
	"chasqui/metadata/catalog"
)

// View is what people learn of a queue's source, as the frontend that fetches from there has told it last.
type View struct {
	URL string `json:"url"`
	// Fetched counts messages of about the last hour.
	Fetched       uint64  `json:"fetched"`
	PerSecond     float64 `json:"perSecond"`
	LastArrivalMs int64   `json:"lastArrivalMs"`
	Visible       uint64  `json:"visible"`
	Delayed       uint64  `json:"delayed"`
	InFlight      uint64  `json:"inFlight"`
	// QuietSinceMs is 0 unless the source has had no messages since then.
	QuietSinceMs int64  `json:"quietSinceMs"`
	Trouble      string `json:"trouble"`
	// NoKey is true if the queue has no access key for the source.
	NoKey bool `json:"noKey,omitempty"`
	// These fields mirror backend.Source.
	IdleSinceMs int64 `json:"idleSinceMs,omitempty"`
	Looked      int64 `json:"looked,omitempty"`
	Empty       bool  `json:"empty,omitempty"`
	// Senders are those who have sent messages to the source in the last hour, the busiest first.
	Senders []Sender `json:"senders"`
}

// Sender is a program that sends to a source.
type Sender struct {
	SenderID  string  `json:"senderId"`
	PerSecond float64 `json:"perSecond"`
	LastMs    int64   `json:"lastMs"`
}

// sendersToSourceMax bounds those that are shown.
const sendersToSourceMax = 100

// sourceKeepMs is how old what is known of a source can be. After that, no frontend fetches from there.
const sourceKeepMs = 3 * 60 * 1000

// describe returns what some consumers tell of the queue's source as a *View, or nil if that is nothing new.
func (s *Service) describe(record *catalog.Queue, found []backend.Consumer) any {
	var view *View
	senders := []Sender{}
	for i := range found {
		c := &found[i]
		perSecond := float64(c.Recent.Received) / max(1, c.Recent.Over.Seconds())
		switch {
		case c.Source == nil || record.Attributes.SourceUrl == "":
		case c.Key != "" && len(senders) < sendersToSourceMax:
			senders = append(senders, Sender{c.Key, perSecond, c.LastMs})
		case c.Key == "" && s.frontend.Host.Clock.Now().UnixMilli()-c.LastMs < sourceKeepMs:
			view = &View{URL: record.Attributes.SourceUrl, Fetched: c.Received, PerSecond: perSecond,
				LastArrivalMs: c.Source.LastArrivalMs, Visible: c.Source.Visible, Delayed: c.Source.Delayed,
				InFlight: c.Source.InFlight, QuietSinceMs: c.Source.QuietSinceMs, Trouble: c.Source.Trouble,
				IdleSinceMs: c.Source.IdleSinceMs, Looked: c.Source.Looked, Empty: c.Source.Empty,
				NoKey: record.Attributes.SourceKey == ""}
		}
	}
	if view == nil {
		return nil
	}
	view.Senders = senders
	return view
}
