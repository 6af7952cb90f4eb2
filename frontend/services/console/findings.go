package console

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"chasqui/backend/partitions"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
)

// findings has the findings that a session may see, by the records of queues and topics. The findings about
// subscriptions belong to their topic.
type findings struct {
	byRecord map[metadata.QueueKey][]diagnosis.Finding
}

// findingsFor returns the findings for the session of a request.
func (c *Console) findingsFor(q *pageRequest) (*findings, error) {
	_, _, d, err := c.diagnose(q)
	if err != nil {
		return nil, err
	}
	all := d.Findings()
	if !q.session.isOperator() {
		customer := customerOf(q.session.principal)
		d.RestrictTo(customer)
		for _, f := range all { // an account also learns what its subscribers did not get
			if (customer.Root && f.Code.IsPastLoss() || isForAllUsers(f.Code)) &&
				recordIn(&f).Account == customer.Account {
				d.AddFinding(f)
			}
		}
		all = d.Findings()
	}
	found := &findings{map[metadata.QueueKey][]diagnosis.Finding{}}
	for _, f := range all {
		if key := recordIn(&f); key.Name != "" {
			found.byRecord[key] = append(found.byRecord[key], f)
		}
	}
	return found, nil
}

// isForAllUsers reports whether every user who sees a queue also sees its findings with a code.
func isForAllUsers(code health.Code) bool {
	return code == health.CapReached || code == health.CapNear || code.Category() == health.CategoryDropped
}

// recordIn returns the queue or the topic that a finding is about. The name is "" if there is none. A subject is an
// ARN, "ACCOUNT/RECORD", or "ACCOUNT/CLIENT ACTION NAME".
func recordIn(f *diagnosis.Finding) (key metadata.QueueKey) {
	if arn := strings.Split(f.Subject, ":"); len(arn) > 5 && arn[0] == "arn" {
		switch arn[2] {
		case "sqs":
			return metadata.QueueKey{Account: arn[4], Name: arn[5]}
		case "sns":
			return metadata.QueueKey{Account: arn[4], Name: catalog.TopicRecord(arn[5])}
		}
		return key
	}
	if key.Account, key.Name, _ = strings.Cut(f.Subject, "/"); !isAccount(key.Account) {
		return metadata.QueueKey{}
	}
	if namesClient(f.Code) {
		words := strings.Fields(key.Name)
		if len(words) != 3 {
			return metadata.QueueKey{}
		}
		if key.Name = words[2]; topicAction.MatchString(words[1]) && !catalog.BelongsToTopic(key.Name) {
			key.Name = catalog.TopicRecord(key.Name)
		}
	}
	if topic, _ := catalog.ParseTopicRecord(key.Name); topic != "" {
		key.Name = catalog.TopicRecord(topic)
	}
	return key
}

// topicAction matches the actions of SNS, whose findings have the plain name of a topic.
var topicAction = regexp.MustCompile(`Publish|Topic|ubscri|Resource`)

func namesClient(code health.Code) bool {
	return code.Category() == health.CategoryClient && code != health.CapReached
}

func isAccount(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

// allRecords stands for the record in a finding about all queues and topics of an account.
const allRecords = "*"

func (f *findings) of(account, record string) []diagnosis.Finding {
	return slices.Concat(f.byRecord[metadata.QueueKey{Account: account, Name: record}],
		f.byRecord[metadata.QueueKey{Account: account, Name: allRecords}])
}

// ofSubscription returns why a subscriber does not get messages, or "".
func (f *findings) ofSubscription(record *catalog.Queue, arn string) string {
	topic, _ := catalog.ParseTopicRecord(record.Name)
	return firstText(f.of(record.Account, catalog.TopicRecord(topic)), func(one *diagnosis.Finding) bool {
		return one.Subject == arn[:min(len(arn), health.SubjectMax)]
	})
}

// firstText returns the text of the most severe finding that is wanted, or "".
func firstText(all []diagnosis.Finding, wanted func(*diagnosis.Finding) bool) string {
	for i := range all {
		if wanted(&all[i]) {
			return all[i].Text
		}
	}
	return ""
}

// findingViews converts findings for the page of their queue or topic.
func findingViews(all []diagnosis.Finding) []problemView {
	incidents := make([]diagnosis.Incident, len(all))
	for i, f := range all {
		if incidents[i].Finding = f; namesClient(f.Code) {
			incidents[i].Places, _, _ = strings.Cut(f.Subject, " ")
		}
	}
	return problemViews(incidents)
}

// badge marks a queue in a list.
type badge struct {
	Label string `json:"label"`
	Text  string `json:"text"`
}

func (v *queueView) addBadge(label, text string) {
	if !slices.ContainsFunc(v.Badges, func(b badge) bool { return b.Label == label }) {
		v.Badges = append(v.Badges, badge{label, text})
	}
}

// trendsAtOnce bounds the queues in one request for their activity.
const trendsAtOnce = 500

// addBadges marks the queues that need attention.
func (c *Console) addBadges(q *pageRequest, rows []queueView, found *findings) {
	var stats []partitions.QueueStats
	byKey := map[metadata.QueueKey]*queueView{}
	for i := range rows {
		row := &rows[i]
		if byKey[metadata.QueueKey{Account: row.Account, Name: row.Name}] = row; row.stats != nil {
			stats = append(stats, *row.stats)
		}
		for _, f := range found.of(row.Account, row.Name) {
			row.addBadge(labelOfCode(f.Code), f.Text)
		}
	}
	nowMs := q.now.UnixMilli()
	for some := range slices.Chunk(stats, trendsAtOnce) {
		trends, _ := partitions.QueueTrends(q.r.Context(), c.Queues, c.Records.Slots(), nowMs, some) // as for the overview
		for i := range trends {
			row := byKey[metadata.QueueKey{Account: trends[i].Account, Name: trends[i].Name}]
			if trends[i].Paused { // also a dead-letter queue, and a queue with a graver concern
				row.addBadge("paused", "Consumers get no messages.")
			}
			for _, concern := range diagnosis.Concerns(nowMs, trends[i:i+1]) {
				row.addBadge(concern.Label(), c.concernFor(q, concern).String())
			}
		}
	}
}

// concernFor returns a concern as the session may see it. A message and its group need the right to receive.
func (c *Console) concernFor(q *pageRequest, concern diagnosis.Concern) diagnosis.Concern {
	if q.session.principal.User() == "" {
		return concern
	}
	record, err := c.Records.Queue(q.r.Context(), concern.Account, concern.Queue)
	if err != nil || c.permits(q, "ReceiveMessage", record) != nil {
		return concern.WithoutMessage()
	}
	return concern
}

func labelOfCode(code health.Code) string {
	switch {
	case code == health.PolicyOutdated, code == health.PolicyKeyUnknown:
		return "policy"
	case code == health.CapReached:
		return "full"
	case code == health.CapNear:
		return "near its cap"
	case code.Category() == health.CategoryDropped:
		return "dropping messages"
	case namesClient(code):
		return "rejecting requests"
	}
	return "failing"
}

// suspects lists the queues that may need attention: the queues that the overview judges, and those with findings.
func (c *Console) suspects(q *pageRequest, account string, found *findings) ([]queueView, error) {
	ctx, slots := q.r.Context(), c.Records.Slots()
	stats, _, err := partitions.NotableQueues(ctx, c.Queues, slots, partitions.Selection{Account: account})
	if err != nil {
		return nil, err
	}
	named := maps.Clone(found.byRecord)
	for i := range stats {
		delete(named, metadata.QueueKey{Account: stats[i].Account, Name: stats[i].Name})
	}
	known, err := c.labelsOf(ctx, slices.DeleteFunc(slices.Collect(maps.Keys(named)), func(key metadata.QueueKey) bool {
		return key.Name == allRecords || catalog.BelongsToTopic(key.Name) || account != "" && key.Account != account
	}))
	if err != nil {
		return nil, err
	}
	rows, err := c.rowsOf(q, known)
	return append(rows, c.rows(q.now.UnixMilli(), stats)...), err
}
