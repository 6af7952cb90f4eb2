package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"chasqui/metadata"
	"chasqui/node/health"
)

// Remedies for a host that is down and must not be restarted.
const (
	remedyHostLeaving = "Wait: the host is being removed, and other hosts take over its replicas."
	remedyHostRemoved = "Nothing: the host was removed, and its data folder is not accepted again."
)

// Texts for customers, who do not see causes.
const (
	textMessagesWait   = "messages wait"
	remedyAskOperators = "The operators of the service see the cause."
	remedyRetry        = "Clients may repeat their requests. " + remedyAskOperators
)

// placesShown is the number of hosts, slots or queues that an incident lists.
const placesShown = 3

var noticeHeadlines = map[health.Category]string{
	health.CategoryClient:   "Clients are refused",
	health.CategoryDelivery: "Messages are not delivered",
	health.CategoryIssuer:   "Tokens of an issuer cannot be checked",
}

// Text returns the verdict in a few words, without its start time.
func (v Verdict) Text() string {
	switch v.Kind {
	case NoSlotHasLeader:
		return "No queue works"
	case RequestsFail:
		return failuresText(&v.served)
	case QueueStalled:
		return v.concern.Before + v.concern.Queue + v.concern.After
	case HostProblems:
		return countText(v.count, "One problem", "problems")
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

// When returns the words between Text and the time Since. "" stands for " since ".
func (v Verdict) When() string {
	if v.Kind == QueueStalled && v.Since != nil {
		return v.concern.When
	}
	return ""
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
		return f.failure.Text(f.Code) + " The fault is in the service, and not in your programs."
	}
	return f.failure.Text(f.Code)
}

// text returns the sentences that follow the report about the host. Each sentence begins with a space.
func (o *outage) text() (text string) {
	switch o.impact {
	case impactNoFrontend:
		text = " No client is served, because no frontend answers."
	case impactNone:
		text = " Clients are served."
	case impactAllSlots:
		text = " No queue works, because no slot has a leader."
	case impactSomeGroups:
		text = " " + groupsText(o.leaderless, "has no leader", "have no leader") + ": what needs them waits."
	}
	if len(o.underReplicated) > 0 {
		text += " " + groupsText(o.underReplicated, "lacks a replica", "lack a replica") + "."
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
			_, queue, _ := strings.Cut(f.Subject, "/")
			if withAccount {
				queue = f.Subject
			}
			place = cmp.Or(queue, "many queues")
		}
		places = append(places, place)
	}
	if more := len(findings) - placesShown; more > 0 {
		places = append(places, fmt.Sprintf("%d more", more))
	}
	return strings.Join(places, ", ")
}
