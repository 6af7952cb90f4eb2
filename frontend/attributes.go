package frontend

import (
	"slices"
	"strconv"
	"strings"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// ourPrefix begins the names of what SQS does not have. Clients that do not know an attribute see it only on queues
// where it differs from its default.
const ourPrefix = "Chasqui"

// Attributes that have rules or answers of their own. catalog.Settings has those that clients can set.
const (
	partitionsAttribute = ourPrefix + "Partitions"
	protectionAttribute = ourPrefix + "DeletionProtection"
	deliveryAttribute   = ourPrefix + "Delivery"
	logAttribute        = ourPrefix + "Log"
	startAttribute      = ourPrefix + "Start"
	seekAttribute       = ourPrefix + "Seek"
	delayAttribute      = ourPrefix + "MaximumDelay"
	logExpiredAttribute = ourPrefix + "MessagesExpired"
	// ageAttribute is the age of the oldest message in seconds, 0 if there is none. It has the meaning of CloudWatch's
	// ApproximateAgeOfOldestMessage.
	ageAttribute = ourPrefix + "AgeOfOldestMessage"
	// consumersAttribute says who receives the messages (consumersView, in JSON). Only the queue's own account can see it.
	consumersAttribute = ourPrefix + "Consumers"
	// schedulesAttribute has the queue's schedules (peek.Schedule, in JSON). Who may receive messages can see it.
	schedulesAttribute = ourPrefix + "Schedules"
	// originsAttribute says whose dead letters the queue may have, as a list in JSON. It needs the same right.
	originsAttribute = ourPrefix + "DeadLetterOrigins"
	// redriveTargetsAttribute lists the account's queues to which these dead letters return. It needs the same right.
	redriveTargetsAttribute = ourPrefix + "RedriveTargets"
)

// apiAttributeName returns the name that an attribute of the catalog has in the API.
func apiAttributeName(catalogName string) string {
	if attributeNamed(ourPrefix+catalogName) != nil {
		return ourPrefix + catalogName
	}
	return catalogName
}

// view has everything that GetQueueAttributes can show of a queue.
type view struct {
	record *catalog.Queue
	arn    string
	stats  queue.Stats
	nowMs  int64
	// consumers, balance and caps are empty unless they were asked for.
	consumers, balance string
	caps               queue.Caps
	// schedules, origins and redriveTargets are "" unless they were asked for.
	schedules, origins, redriveTargets string
}

// attribute is one queue attribute of the API. show returns its text, or "" if it is not set and so left out.
type attribute struct {
	name string
	// setting is the row of an attribute that clients can set. If SQS does not have it, "All" includes it only if it
	// differs from its default.
	setting *catalog.Attribute
	show    func(v *view) string
	// stats says that the attribute is a count of messages.
	stats bool
	// named says that "All" does not include the attribute.
	named bool
}

// attributes is the table of queue attributes (docs/sqs-behaviour.md#queue-attributes), in the order in which they
// are listed.
var attributes = slices.Concat(
	[]attribute{
		{name: "QueueArn", show: func(v *view) string { return v.arn }},
		{name: "ApproximateNumberOfMessages", stats: true, show: func(v *view) string {
			return strconv.Itoa(v.stats.Visible)
		}},
		{name: "ApproximateNumberOfMessagesNotVisible", stats: true, show: func(v *view) string {
			return strconv.Itoa(v.stats.InFlight)
		}},
		{name: "ApproximateNumberOfMessagesDelayed", stats: true, show: func(v *view) string {
			return strconv.Itoa(v.stats.Delayed)
		}},
		{name: "CreatedTimestamp", show: func(v *view) string { return strconv.FormatInt(v.record.CreatedMs/1000, 10) }},
		{name: "LastModifiedTimestamp", show: func(v *view) string {
			return strconv.FormatInt(v.record.ModifiedMs/1000, 10)
		}},
	},
	settable(false),
	[]attribute{{name: ageAttribute, stats: true, named: true, show: func(v *view) string {
		return strconv.FormatInt(v.ageSeconds(), 10)
	}}},
	settable(true),
	[]attribute{
		// Messages that expired unread, or that the log has removed before the group came to them.
		{name: logExpiredAttribute, stats: true, named: true, show: func(v *view) string {
			return strconv.FormatUint(v.stats.Missed, 10)
		}},
		{name: ourPrefix + "StoredBytes", stats: true, named: true, show: func(v *view) string {
			return strconv.FormatInt(v.stats.Bytes, 10)
		}},
		{name: capAttribute, named: true, show: func(v *view) string {
			return bytesIfCapped(v.caps.QueueBytes, v.caps.QueueBytes)
		}},
		{name: accountCapAttribute, named: true, show: func(v *view) string {
			return bytesIfCapped(v.caps.AccountBytes, v.caps.AccountBytes)
		}},
		{name: accountStoredAttribute, named: true, show: func(v *view) string {
			return bytesIfCapped(v.caps.AccountStoredBytes, v.caps.AccountBytes)
		}},
		{name: balanceAttribute, named: true, show: func(v *view) string { return v.balance }},
		{name: consumersAttribute, stats: true, named: true, show: func(v *view) string { return v.consumers }},
		{name: schedulesAttribute, named: true, show: func(v *view) string { return v.schedules }},
		{name: originsAttribute, named: true, show: func(v *view) string { return v.origins }},
		{name: redriveTargetsAttribute, named: true, show: func(v *view) string { return v.redriveTargets }},
	},
)

// listedFirst are the settings that SQS lists before the others.
var listedFirst = []string{"DelaySeconds", "MessageRetentionPeriod", "MaximumMessageSize", "VisibilityTimeout"}

// parsers read attributes whose rules the catalog does not know.
var parsers = map[string]extension.Parser{
	"Policy": parsePolicy, "RedrivePolicy": parseRedrivePolicy, "RedriveAllowPolicy": parseRedriveAllowPolicy,
	"FifoQueue": parseFifoQueue, "Log": parseLogName,
}

// needService has the settings that are refused unless a service has registered a parser, because nothing else would
// give them a meaning.
var needService = []string{"PushUrl", "PushSecret", "PushKey", "SourceUrl", "SourceKey", "WebhookSecret"}

// settable makes the rows of the attributes that clients can set: those of SQS or ours.
func settable(ours bool) (rows []attribute) {
	for _, f := range catalog.Settings() {
		if f.IsExtension() != ours {
			continue
		}
		rows = append(rows, attribute{name: f.API(), setting: f, show: func(v *view) string {
			text, a := f.Text(&v.record.Attributes), &v.record.Attributes
			if f.FIFOOnly() && !v.record.FIFO ||
				f.Name == "KmsDataKeyReusePeriodSeconds" && (a.KmsMasterKeyId == "" || text == keyPeriodUsual) {
				return ""
			}
			return text
		}})
	}
	slices.SortStableFunc(rows, func(a, b attribute) int {
		return slices.Index(listedFirst, b.name) - slices.Index(listedFirst, a.name)
	})
	return rows
}

// ageSeconds returns the age of the oldest message, 0 if there is none.
func (v *view) ageSeconds() int64 {
	if v.stats.OldestSentMs == 0 {
		return 0
	}
	return max(0, v.nowMs-v.stats.OldestSentMs) / 1000
}

// isDefault reports whether an attribute has the value that it gets if a queue is created without it.
func (v *view) isDefault(row *attribute) bool {
	plain := *v.record
	plain.Attributes = catalog.DefaultAttributes(v.record.FIFO)
	return row.show(v) == row.show(&view{record: &plain})
}

// keyPeriodUsual is the default of KmsDataKeyReusePeriodSeconds. AWS does not show it.
const keyPeriodUsual = "300"

func parseFifoQueue(a *catalog.Attributes, text string) error {
	if !strings.EqualFold(text, "true") {
		return apierror.InvalidAttribute("FifoQueue", "Modifying queue type is not supported.")
	}
	a.FifoQueue = true
	return nil
}

func attributeNamed(name string) *attribute {
	for i := range attributes {
		if attributes[i].name == name {
			return &attributes[i]
		}
	}
	return nil
}

// isAttributeName reports whether a request may ask GetQueueAttributes for this name.
func isAttributeName(name string) bool { return name == "All" || attributeNamed(name) != nil }

// needsStats reports whether the answer for a name contains counts of messages.
func needsStats(name string) bool {
	row := attributeNamed(name)
	return name == "All" || row != nil && row.stats
}

// show returns those of the named attributes that are set.
func (v *view) show(names []string) []protocol.Pair {
	var pairs []protocol.Pair
	all := slices.Contains(names, "All")
	for i := range attributes {
		row := &attributes[i]
		named := slices.Contains(names, row.name)
		if !all && !named {
			continue
		}
		value := row.show(v)
		if value == "" || !named && (row.named || row.setting != nil && row.setting.IsExtension() && v.isDefault(row)) {
			continue
		}
		pairs = append(pairs, protocol.Pair{Name: row.name, Value: value})
	}
	return pairs
}

// Declared returns the attributes with which a queue like this one can be created.
func Declared(record *catalog.Queue) map[string]string {
	declared, like := map[string]string{}, *record
	like.Attributes = record.CreationAttributes()
	like.Attributes.Seek = "" // which is done
	like.Attributes.Policy = catalog.PolicyWithUserNames(like.Attributes.Policy)
	for _, pair := range (&view{record: &like}).show([]string{"All"}) {
		if row := attributeNamed(pair.Name); row.setting != nil {
			declared[pair.Name] = pair.Value
		}
	}
	return declared
}

// parseAttributes checks the attributes of a new queue and returns what they set.
func (s *Server) parseAttributes(pairs []protocol.Pair, fifo bool) (catalog.Patch, error) {
	var patch catalog.Patch
	for _, pair := range pairs {
		row := attributeNamed(pair.Name)
		if row == nil || row.setting == nil {
			return patch, unknownAttribute(pair.Name)
		}
		f := row.setting
		if f.FIFOOnly() && !fifo {
			if f.Name == "FifoQueue" || f.Name == "ContentBasedDeduplication" {
				return patch, unknownAttribute(f.Name)
			}
			return patch, fifoOnlyAttribute(f.Name)
		}
		if parse := s.services.parsers[f.Name]; parse != nil {
			if err := parse(&patch.Values, pair.Value); err != nil {
				return patch, err
			}
		} else if slices.Contains(needService, f.Name) {
			return patch, unknownAttribute(pair.Name)
		} else if !f.Set(&patch.Values, pair.Value) {
			return patch, apierror.InvalidAttribute(row.name, f.Form)
		}
		patch.Given = append(patch.Given, f.Name)
	}
	if patch.Values.SqsManagedSseEnabled && patch.Values.KmsMasterKeyId != "" {
		return patch, errTwoEncryptions
	}
	return patch, nil
}

// parseChanges checks new attributes of an existing queue and returns what they set.
func (s *Server) parseChanges(pairs []protocol.Pair, fifo bool) (catalog.Patch, error) {
	for _, pair := range pairs {
		if pair.Name == partitionsAttribute {
			return catalog.Patch{}, apierror.InvalidAttribute(pair.Name, "The number of partitions is fixed at creation.")
		}
	}
	return s.parseAttributes(pairs, fifo)
}
