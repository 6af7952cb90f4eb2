package diagnosis

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend/partitions"
	"chasqui/backend/queue"
	"chasqui/metadata"
	"chasqui/node/health"
)

// Remedies for a host that is down and must not be restarted.
const (
	remedyHostLeaving = "No action needed: the host is being removed, and other hosts are taking over its replicas."
	remedyHostRemoved = "No action needed: the host was removed, and cannot rejoin with its old data directory."
	remedyHostRuns    = "The host is running, and responds to this command. Unless it has just started, " +
		"check the network between it and the other hosts. Its server log lists the addresses that it cannot reach."
	remedyRepairLink = "The host is running. Fix the network link to it (see link-broken)."
)

// Texts for customers, who do not see causes.
const (
	textMessagesWait   = "messages are waiting for delivery"
	remedyAskOperators = "The service's operators can see the cause."
	remedyRetry        = "Clients can retry their requests. " + remedyAskOperators
)

// placesShown is the number of hosts, slots or queues that an incident lists.
const placesShown = 3

var noticeHeadlines = map[health.Category]string{
	health.CategoryClient:   "Client requests are being rejected",
	health.CategoryDelivery: "Messages are not being delivered",
	health.CategoryDropped:  "Messages are being dropped",
	health.CategoryCap:      "A cap is nearly reached",
	health.CategoryFrontend: "Deliveries have failed over to another frontend",
	health.CategoryLayout:   "A single failure can stop the service",
	health.CategorySetting:  "A setting is out of date",
	health.CategoryIssuer:   "An issuer's tokens cannot be verified",
	health.CategoryPolicy:   "Some policy rules have no effect",
	health.CategoryErased:   "Deleted messages were erased early",
	health.CategoryKept:     "Failed deliveries can be replayed",
	health.CategoryMoveTask: "A redrive has failed",
	health.CategoryRedrive:  "A dead-letter queue is missing",
}

// Text returns the verdict in a few words, without its start time.
func (v Verdict) Text() string {
	switch v.Kind {
	case NoSlotHasLeader:
		return "All queues are unavailable"
	case RequestsFail:
		return failuresText(&v.served)
	case QueueStalled:
		return v.concern.sentence().headline()
	case HostProblems:
		return countText(v.count, "One problem", "problems")
	case SetupProblems:
		return countText(v.count, "One problem", "problems") + " with the setup"
	case Notices:
		return noticeHeadlines[v.category]
	case MessagesLost:
		return "Subscribers did not get messages"
	case QueuesNeedAttention:
		return countText(v.count, "One queue needs attention", "queues need attention")
	default:
		return "All is well"
	}
}

// When returns the words between Text and the time Since.
func (v Verdict) When() string {
	switch {
	case v.Since == nil:
		return ""
	case v.Kind == QueueStalled:
		return v.concern.sentence().When
	}
	return ", starting at "
}

// countText returns singular if n is 1, and otherwise n followed by plural.
func countText(n int, singular, plural string) string {
	if n == 1 {
		return singular
	}
	return fmt.Sprintf("%d %s", n, plural)
}

// failuresText says which share of sends and receives fails.
func failuresText(served *metadata.Served) string {
	sends, receives := served[metadata.Sends], served[metadata.Receives]
	ofSends, ofReceives := shareText(sends.Done, sends.Failed), shareText(receives.Done, receives.Failed)
	switch {
	case sends.Failed > 0 && receives.Failed > 0:
		return ofSends + " sends and " + strings.ToLower(ofReceives) + " receives fail"
	case sends.Failed > 0:
		return ofSends + " sends fail"
	case receives.Failed > 0:
		return ofReceives + " receives fail"
	default: // the failures are older than the counts
		return "Requests fail"
	}
}

func shareText(done, failed uint64) string {
	percent := 100 * float64(failed) / float64(max(done+failed, 1))
	switch {
	case done == 0:
		return "All"
	case percent < 1:
		return "Under 1 % of"
	default:
		return fmt.Sprintf("%.0f %% of", min(percent, 99))
	}
}

// failureText renders a finding about failed requests.
func (f *Finding) failureText() string {
	if f.redacted {
		return f.failure.Text(f.Code) + " The fault is in the service, not in your application."
	}
	return f.failure.Text(f.Code)
}

// text returns the sentences that follow the report about the host. Each sentence begins with a space.
func (o *outage) text() (text string) {
	switch o.impact {
	case impactNoFrontend:
		text = " Clients cannot be served, because no frontend is responding."
	case impactNone:
		text = " Clients are still being served."
	case impactAllSlots:
		text = " All queues are unavailable, because no slot has a leader."
	case impactSomeGroups:
		text = " " + groupsText(o.leaderless, "has no leader", "have no leader") + ", so some requests are stalled."
	}
	if len(o.underReplicated) > 0 {
		text += " " + groupsText(o.underReplicated, "is missing a replica", "are missing a replica") + "."
	}
	return text
}

// groupsText returns a sentence about raft groups, such as "catalog and 2 slots have no leader". Slots are counted,
// and other groups are named.
func groupsText(groups []string, singular, plural string) string {
	names := slices.DeleteFunc(slices.Clone(groups), isSlot)
	if slots := len(groups) - len(names); slots > 0 {
		names = append(names, countText(slots, "1 slot", "slots"))
	}
	if len(groups) == 1 {
		return names[0] + " " + singular
	}
	return strings.Join(names, " and ") + " " + plural
}

// placesText lists the hosts, slots or queues of findings. withAccount qualifies the names of queues, which are unique
// only within an account.
func placesText(findings []Finding, withAccount bool) string {
	var places []string
	for _, f := range findings[:min(len(findings), placesShown)] {
		place := cmp.Or(strings.TrimSpace(f.Host+" "+f.Subject), "the cluster")
		if f.Code.FailsRequests() {
			_, name, _ := strings.Cut(f.Subject, "/")
			if withAccount {
				name = f.Subject
			}
			place = cmp.Or(name, "many queues")
		}
		places = append(places, place)
	}
	if more := len(findings) - placesShown; more > 0 {
		places = append(places, fmt.Sprintf("%d more", more))
	}
	return strings.Join(places, ", ")
}

// concernSentence is the text of a concern. It is split into parts, so that the console can link the queue and format
// the time: Before, Queue, After, When, Since, Rest. When and Since are left out if Since is 0.
type concernSentence struct {
	Account string `json:"account"`
	Queue   string `json:"queue"`
	Before  string `json:"before"`
	After   string `json:"after"`
	When    string `json:"when"`
	Since   int64  `json:"since"` // Unix milliseconds, 0 if the start is unknown
	Rest    string `json:"rest"`
	Message string `json:"message,omitempty"` // the ID of a stuck message
}

// headline returns the parts before the time.
func (s concernSentence) headline() string { return s.Before + s.Queue + s.After }

// String returns the sentence, with the time in the local zone.
func (c Concern) String() string {
	s := c.sentence()
	if s.Since == 0 {
		return s.headline() + s.Rest
	}
	return s.headline() + s.When + time.UnixMilli(s.Since).Format(time.TimeOnly) + s.Rest
}

// MarshalJSON encodes the parts of the sentence, for the console.
func (c Concern) MarshalJSON() ([]byte, error) { return json.Marshal(c.sentence()) }

// sentence renders the concern.
func (c Concern) sentence() concernSentence {
	s := concernSentence{Account: c.Account, Queue: c.Queue, Since: c.sinceMs}
	if c.withAccount {
		s.Before = c.Account + "/"
	}
	count, duration := partitions.FormatCount, partitions.FormatDuration
	waiting, backlog := count(c.waiting)+" messages waiting", ""
	if c.waiting == 1 {
		waiting = "1 message waiting"
	}
	if c.waiting > 0 {
		backlog = ", " + waiting
	}
	group, message := "a message group", "a message"
	if c.stuck.Receive > 0 && !c.redacted {
		s.Message = queue.RequestID(c.stuck.MessageID).String()
		group, message = fmt.Sprintf("group %q", c.stuck.Group), "message "+s.Message
	}
	switch c.kind {
	case progressNormal:
		s.After = ": " + waiting
		if c.expired > 0 {
			expired := count(c.expired) + " messages"
			if c.expired == 1 {
				expired = "1 message"
			}
			s.After, s.When = ": "+expired+" expired unread", ", the latest at "
			return s
		}
	case queuePaused:
		s.After = " is paused"
		if c.waiting != 0 {
			s.After += fmt.Sprintf(": %s, the oldest for %s", waiting, duration(c.age))
		}
	case consumersStopped:
		s.After, s.When, s.Rest = ": its consumer stopped", " at ", backlog
		if c.consumers > 1 {
			s.After = ": its consumers stopped"
		}
	case groupBlocked:
		s.After = ": " + group + " has been blocked by " + message
		s.When, s.Rest = " since ", fmt.Sprintf(" (received %d times)", c.stuck.Receive)
	case allMessagesFail:
		s.After, s.When, s.Rest = ": every message has failed", " since ", backlog
	case noConsumer:
		s.After = fmt.Sprintf(" has no consumer: %s, the oldest for %s", waiting, duration(c.age))
	case backlogGrows:
		s.After = fmt.Sprintf(" is growing by %s per second, %s", rateText(c.growth), waiting)
	case backlogOld:
		s.After = fmt.Sprintf(" is %s behind, %s", duration(c.age), waiting)
	case backlogLong:
		s.After = fmt.Sprintf(" needs %s to catch up, %s", duration(c.drainTime), waiting)
	case manyDeadLetters:
		s.After = fmt.Sprintf(": %.0f %% of receives end in dead letters", c.deadPercent)
	case deletesLate:
		s.After = ": " + c.late.String()
	case deadLettersWait:
		s.After = ": " + count(c.waiting) + " dead letters waiting"
		if c.waiting == 1 {
			s.After = ": 1 dead letter waiting"
		}
	case messageStuck:
		s.After = ": consumers have been failing on " + message
		s.When, s.Rest = " since ", fmt.Sprintf(" (received %d times)", c.stuck.Receive)
	}
	if s.Since == 0 {
		s.After += c.expiryText()
	} else {
		s.Rest += c.expiryText()
	}
	if c.adviceOf != "" {
		s.Rest += ". See the advice for " + c.adviceOf + "."
	} else if remedy := remedies[c.kind]; remedy != nil {
		s.Rest += ". " + remedy.text(c)
	}
	return s
}

// expiryText returns the clause about unread messages that have expired or will expire soon, or "" if there are none.
func (c Concern) expiryText() string {
	switch {
	case c.expired > 0:
		return ", and " + partitions.FormatCount(c.expired) + " expired unread"
	case c.expiresSoon:
		return ", and the oldest expires in " + partitions.FormatDuration(c.expiresIn)
	default:
		return ""
	}
}

// rateText formats a rate, with one decimal if it is below 10.
func rateText(perSecond float64) string {
	if perSecond < 10 {
		return strconv.FormatFloat(math.Round(perSecond*10)/10, 'f', -1, 64)
	}
	return partitions.FormatCount(int(math.Round(perSecond)))
}
