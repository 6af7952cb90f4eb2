package queue

import (
	"slices"
	"strings"
)

// Each partition counts the messages and requests that it has served, for metrics and for bills. It counts separately
// for each payer: the account that is billed for a command. billing_usage.go turns the counts into hourly records.

// Counters are totals of the operations on a partition's messages. They only grow. They are replicated like the
// messages, so a new leader continues with them. A retried command gets its cached result and is not executed again, so
// it counts once. Messages that move to another queue, are purged or expire do not count.
type Counters struct {
	// Sent, Received and Deleted count messages. A message that is received twice counts twice. Deduplicated counts the
	// messages that were not stored because they were duplicates.
	Sent, Deduplicated, Received, Deleted uint64
	// SentBytes and ReceivedBytes are sizes as SQS counts them: bodies and attributes, as clients see them.
	SentBytes, ReceivedBytes uint64
	// These count requests as SQS bills them: one for each started 64 KiB of a request's messages. Empty receives are
	// counted elsewhere (billing_requests.go), because most of them never reach the Raft log.
	SendRequests, ReceiveRequests, DeleteRequests, VisibilityRequests uint64
}

// billedBytes is the size of messages that SQS bills as one request.
const billedBytes = 64 << 10

// BilledRequests returns how many requests SQS and SNS bill for one request whose messages have the given total size.
func BilledRequests(bytes uint64) uint64 { return max(1, (bytes+billedBytes-1)/billedBytes) }

// Add adds the counts of others.
func (c *Counters) Add(others *Counters) {
	c.Sent += others.Sent
	c.Deduplicated += others.Deduplicated
	c.Received += others.Received
	c.Deleted += others.Deleted
	c.SentBytes += others.SentBytes
	c.ReceivedBytes += others.ReceivedBytes
	c.SendRequests += others.SendRequests
	c.ReceiveRequests += others.ReceiveRequests
	c.DeleteRequests += others.DeleteRequests
	c.VisibilityRequests += others.VisibilityRequests
}

// countersValues is the number of fields of Counters.
const countersValues = 10

// values returns pointers to the counts, in the order in which they are encoded.
func (c *Counters) values() [countersValues]*uint64 {
	return [...]*uint64{&c.Sent, &c.Deduplicated, &c.Received, &c.Deleted, &c.SentBytes, &c.ReceivedBytes,
		&c.SendRequests, &c.ReceiveRequests, &c.DeleteRequests, &c.VisibilityRequests}
}

// payer has the counters of one payer in one partition.
type payer struct {
	// name is an account, or "account/role" (see RolePayer). It is empty for the queue's own account.
	name string
	// total counts since the partition was created, and thisHour only within the current hour.
	total, thisHour Counters
}

// A partition counts at most payersMax accounts separately. All further accounts are counted together, as the payer
// OtherPayers.
const (
	OtherPayers = "others"
	payersMax   = 100
)

// A payer can also be an IAM role of an account. A partition counts at most rolesMax roles
// separately. Each further role is counted as its account. Roles have their own limit, so they never push an account
// into OtherPayers.
const rolesMax = 100

// RolePayer returns the payer for requests that are made with a role of an account.
func RolePayer(account, role string) string { return account + "/" + role }

// SplitPayer returns the account of a payer, and its role, which is "" for a plain account.
func SplitPayer(payer string) (account, role string) {
	account, role, _ = strings.Cut(payer, "/")
	return account, role
}

// updateCounters counts the executed command c. messagesBefore is how many messages the partition had in memory before
// the command.
func (p *partition) updateCounters(c *Command, result *Result, messagesBefore int) {
	// One SQS request may need commands in several partitions. All but one of these are marked Uncounted.
	if c.Uncounted || result.Code != OK {
		return
	}
	var n Counters
	switch c.Kind {
	case KindSend:
		for i := range result.Sent {
			switch {
			case result.Sent[i].Code != OK:
				continue
			case result.Sent[i].Duplicate:
				n.Deduplicated++
			default:
				n.Sent++
			}
			n.SentBytes += uint64(c.Sends[i].ReportedSize())
		}
		n.SendRequests = BilledRequests(n.SentBytes)
	case KindFetch: // messages imported from another system count as sent, but no request is billed
		for i := range c.Fetch.Messages {
			if !result.Sent[i].Duplicate {
				n.Sent++
				n.SentBytes += uint64(c.Fetch.Messages[i].ReportedSize())
			}
		}
	case KindReceive:
		if len(result.Messages) == 0 {
			return
		}
		for i := range result.Messages {
			n.ReceivedBytes += uint64(result.Messages[i].SizeBytes)
		}
		n.Received = uint64(len(result.Messages))
		n.ReceiveRequests = BilledRequests(n.ReceivedBytes)
	case KindDelete:
		if !slices.Contains(result.Codes, OK) { // every handle was rejected
			return
		}
		// Count by how much the partition has shrunk. Counting the OK codes would be wrong, because a handle gets OK even if
		// its message was already gone.
		n.Deleted = uint64(messagesBefore - p.messages.Len())
		n.DeleteRequests = 1
	case KindRemove: // an operator's delete; no request is billed
		n.Deleted = uint64(messagesBefore - p.messages.Len())
	case KindTake: // likewise
		n.Deleted = c.Take.deleted(result)
	case KindVisibility:
		n.VisibilityRequests = 1
	default:
		return
	}
	payer := p.payer(c.Payer)
	payer.total.Add(&n)
	payer.thisHour.Add(&n)
}

// payer returns the counters for the payer with the given name, and creates them if needed. If the partition already
// has too many payers, it returns counters that the payer shares with others.
func (p *partition) payer(name string) *payer {
	if at := p.payerIndex(name); at >= 0 {
		return &p.payers[at]
	}

	roles := 0
	for i := range p.payers {
		if _, role := SplitPayer(p.payers[i].name); role != "" {
			roles++
		}
	}
	accounts := len(p.payers) - roles

	account, role := SplitPayer(name)
	if role != "" && roles >= rolesMax {
		if account == p.settings.Account {
			return p.payer("") // the queue's own account has the empty name
		}
		return p.payer(account)
	}
	if role == "" && name != "" && accounts >= payersMax { // the queue's own account ("") is always counted separately
		name = OtherPayers
		if at := p.payerIndex(name); at >= 0 {
			return &p.payers[at]
		}
	}
	p.payers = append(p.payers, payer{name: name})
	return &p.payers[len(p.payers)-1]
}

// payerIndex returns the index in p.payers of the payer with the given name, or -1.
func (p *partition) payerIndex(name string) int {
	return slices.IndexFunc(p.payers, func(other payer) bool { return other.name == name })
}

// counters returns the partition's totals over all payers.
func (p *partition) counters() Counters {
	var sum Counters
	for i := range p.payers {
		sum.Add(&p.payers[i].total)
	}
	return sum
}
