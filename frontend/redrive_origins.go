package frontend

import (
	"context"
	"encoding/json"
	"slices"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/frontend/extension"
	"chasqui/frontend/peek"
	"chasqui/metadata/catalog"
)

// Several queues and topic subscriptions may share one dead-letter queue. This file finds these origins of its
// messages, for the attributes ChasquiDeadLetterOrigins and ChasquiRedriveTargets. A topic and each of its
// subscriptions are stored as internal queues, so a queue.Target (an account and a queue name) can identify any origin.

// originsListedMax bounds the names in each of the two attributes.
const originsListedMax = 100

// describeOrigins returns the two attributes of a dead-letter queue, as JSON lists. originNames has all origins.
// redriveTargets has the queues to which a redrive would return the messages, except for internal queues and the queues
// of other accounts.
func (s *Server) describeOrigins(ctx context.Context, c *caller,
	record *catalog.Queue) (originNames, redriveTargets string, err error) {
	// First collect the queues and subscriptions that have this dead-letter queue now.
	const firstPage = ""
	sources, _, err := s.catalog.ListSources(ctx, record.Account, record.Name, firstPage, originsListedMax)
	if err != nil {
		return "", "", err
	}
	origins := map[queue.Target]extension.Origin{}
	if targets := s.services.moveTargets; targets != nil { // the topics service knows the subscriptions
		origins, err = targets.Origins(ctx, record)
		if err != nil {
			return "", "", err
		}
	}
	for _, name := range sources {
		from := queue.Target{Account: record.Account, Name: name}
		origins[from] = extension.Origin{Name: name, Queue: from}
	}

	// A queue may have switched to another dead-letter queue, and have left its dead letters here. So also add the origins
	// of the oldest messages, unless they are listed already. A dead letter of a queue has its origin in SourceARN, and a
	// dead letter of a subscription has it in SenderID.
	oldest, err := s.partitionsFor(&c.requestState, record).First(ctx, record, partitions.Cursor{},
		queue.ScanQuery{Limit: queue.ScanMax, NoBodies: true})
	if err != nil {
		return "", "", err
	}
	for i := range oldest {
		if from, ok := queue.OriginOf(oldest[i].SourceARN, oldest[i].SenderID); ok && origins[from].Name == "" {
			origins[from] = extension.Origin{Name: peek.OriginName(from), Queue: from}
		}
	}
	delete(origins, queue.Target{Account: record.Account, Name: record.Name}) // a queue may be its own dead-letter queue

	var names, targetNames []string
	for _, origin := range origins { // jsonList sorts them
		names = append(names, origin.Name)
		target := origin.Queue // where a redrive would send the messages of this origin
		if target.Account == record.Account && !catalog.BelongsToTopic(target.Name) {
			targetNames = append(targetNames, target.Name)
		}
	}
	return jsonList(names), jsonList(targetNames), nil
}

// jsonList returns the distinct names as a sorted JSON list, cut to originsListedMax.
func jsonList(names []string) string {
	sorted := slices.Compact(slices.Sorted(slices.Values(names)))
	list := append([]string{}, sorted[:min(len(sorted), originsListedMax)]...) // not nil, which would be encoded as null
	text, _ := json.Marshal(list)                                              // strings can always be encoded
	return string(text)
}
