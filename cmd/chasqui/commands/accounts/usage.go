package accounts

import (
	"cmp"
	"context"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

type usageCommand struct {
	Month            string `help:"Month to show, in UTC. Default: the current month." placeholder:"2026-12"`
	Payer            string `help:"Show only the usage of this account." placeholder:"ACCOUNT"`
	Cell             string `help:"Show only the usage of this cell, for example before you remove it." placeholder:"CELL"`
	Now              bool   `help:"Include the current, incomplete hour."`
	Output           string `help:"Output format: json (one object per line) or csv." short:"o" enum:"json,csv" default:"json"`
	cli.ClusterFlags `embed:""`
}

// Help is shown by chasqui usage --help.
func (*usageCommand) Help() string {
	return `Prints one record for each account, queue, action and hour with any activity. Requests are counted the way SQS
bills them: one for each request, and one more for each additional 64 KiB of its messages. Usage is charged to the
caller's account, even for queues of other accounts. Anonymous requests are charged to the queue's account. Rejected
requests are not counted. Role sessions have separate records that name the role. Beyond 100 roles per queue, the
records name only the account. Beyond 100 accounts per partition, further accounts are counted together as "others".

SendMessage, ReceiveMessage, DeleteMessage and ChangeMessageVisibility are counted by the hosts that store the
messages, so these counts survive failures, with one exception: if the leader of a busy queue crashes, the receives of
its last milliseconds can be missing. Frontends count EmptyReceive (a ReceiveMessage that returns no message), and
requests that manage queues and topics. Their records have queue_id 0 and arrive a minute later. If a frontend crashes,
its last minute is missing.

An hour appears once it is over, and its records never change afterwards. The hosts keep two months of records, up to
16 MiB per slot, so the history is shorter if very many queues are in use. Save a copy at least once a day.

Examples:

    chasqui usage --month 2026-12 -o csv > 2026-12.csv
    chasqui usage | jq -s 'group_by(.account)[] | {account: .[0].account, requests: map(.requests) | add}'`
}

// usageLine is what an account has to pay for.
type usageLine struct {
	Hour    time.Time `json:"hour"`
	Account string    `json:"account"`
	// QueueAccount, Queue and QueueID name the queue. A queue that is deleted and created again has another id.
	QueueAccount string `json:"queue_account"`
	Queue        string `json:"queue"`
	QueueID      uint64 `json:"queue_id"`
	Action       string `json:"action"`
	Requests     uint64 `json:"requests"`
	// Messages and Bytes are 0 for actions that send and bring no messages.
	Messages uint64 `json:"messages"`
	Bytes    uint64 `json:"bytes"`
	// Role is the role of the account whose sessions have sent the requests.
	Role string `json:"role,omitempty"`
}

// usageKey is what a record is about. The partitions of a queue have one together. action is set if frontends have
// counted it.
type usageKey struct {
	hour, queue                  int64
	payer, account, name, action string
}

// usage has the counts of the partitions, or those of frontends.
type usage struct {
	queue.Counters
	requests uint64
}

// Run shows the usage of a month.
func (c *usageCommand) Run(g *cli.Global) error {
	ctx, release := cli.UntilSignal()
	defer release()
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	now := admin.Host.Clock.Now().UTC()
	month := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.UTC)
	if c.Month != "" {
		if month, err = time.Parse("2006-01", c.Month); err != nil {
			return cli.Misused("--month %s: expected a year and a month, such as 2026-12", c.Month)
		}
	}
	used, err := c.read(ctx, admin, month)
	if err != nil {
		return err // a part would be a wrong bill
	}
	if len(used) == 0 && c.Month == "" && !c.Now {
		fmt.Fprintln(g.Stderr, "No usage in the completed hours; --now includes the current hour.")
	}
	return c.show(g.Stdout, used)
}

// usageTimeout bounds the answer of one slot.
const usageTimeout = time.Minute

func (c *usageCommand) read(ctx context.Context, admin *access.Admin,
	month time.Time) (map[usageKey]*usage, error) {
	used := map[usageKey]*usage{}
	numbers, err := admin.Client.Slots(ctx)
	if err == nil && c.Cell != "" {
		numbers, err = hosts.SlotsOf(ctx, admin, c.Cell)
	}
	if err != nil {
		return nil, err
	}
	from, to := month.Unix()/3600, month.AddDate(0, 1, 0).Unix()/3600
	err = admin.Reach(func(_ *metadata.Cache, slots *backend.Client) error {
		var mu sync.Mutex // guards used
		failures := make([]error, len(numbers))
		admin.Host.Tasks.Each("usage", len(numbers), func(i int) { // one that must find its leader does not delay the others
			ctx, cancel := context.WithTimeout(ctx, usageTimeout)
			defer cancel()
			if err := slots.Usage(ctx, numbers[i], from, to, c.Now, func(hour int64, records []queue.UsageRecord) {
				mu.Lock()
				defer mu.Unlock()
				for j := range records {
					r := &records[j]
					if account, _ := queue.SplitPayer(r.Payer); c.Payer != "" && c.Payer != account {
						continue
					}
					key := usageKey{hour: hour, queue: int64(r.Partition.Queue), payer: r.Payer, account: r.Account, name: r.Name,
						action: r.Action}
					if used[key] == nil {
						used[key] = &usage{}
					}
					used[key].Add(&r.Counters)
					used[key].requests += r.Requests
				}
			}); err != nil {
				failures[i] = fmt.Errorf("read the usage of slot %d: %w", numbers[i], err)
			}
		})
		return errors.Join(failures...)
	})
	return used, err
}

// show prints a line for each action that was used.
func (c *usageCommand) show(w io.Writer, used map[usageKey]*usage) error {
	keys := slices.SortedFunc(maps.Keys(used), func(a, b usageKey) int {
		return cmp.Or(cmp.Compare(a.hour, b.hour), cmp.Compare(a.payer, b.payer), cmp.Compare(a.name, b.name),
			cmp.Compare(a.queue, b.queue), cmp.Compare(a.action, b.action))
	})
	table := csv.NewWriter(w)
	if c.Output == "csv" {
		// The writer keeps an error for Flush.
		_ = table.Write([]string{"hour", "account", "queue_account", "queue", "queue_id", "action", "requests",
			"messages", "bytes", "role"})
	}
	for _, key := range keys {
		n := used[key]
		account, role := queue.SplitPayer(key.payer)
		for _, action := range []struct {
			name                      string
			requests, messages, bytes uint64
		}{
			{"SendMessage", n.SendRequests, n.Sent + n.Deduplicated, n.SentBytes},
			{"ReceiveMessage", n.ReceiveRequests, n.Received, n.ReceivedBytes},
			{"DeleteMessage", n.DeleteRequests, 0, 0},
			{"ChangeMessageVisibility", n.VisibilityRequests, 0, 0},
			{key.action, n.requests, 0, 0},
		} {
			if action.requests+action.messages == 0 { // messages of a queue's source come without requests
				continue
			}
			line := usageLine{
				Hour: time.Unix(key.hour*3600, 0).UTC(), Account: account, QueueAccount: key.account,
				Queue: catalog.DisplayName(key.name), QueueID: uint64(key.queue), Action: action.name, Requests: action.requests,
				Messages: action.messages, Bytes: action.bytes, Role: role,
			}
			if c.Output == "csv" {
				_ = table.Write([]string{line.Hour.Format(time.RFC3339), line.Account, line.QueueAccount, asText(line.Queue),
					strconv.FormatUint(line.QueueID, 10),
					line.Action, strconv.FormatUint(line.Requests, 10), strconv.FormatUint(line.Messages, 10),
					strconv.FormatUint(line.Bytes, 10), asText(role)})
			} else if err := cli.WriteJSON(w, line, ""); err != nil {
				return err
			}
		}
	}
	table.Flush()
	return table.Error()
}

// asText keeps a spreadsheet from taking a name such as -2-3 for a formula.
func asText(name string) string {
	if strings.IndexAny(name, "-+=@") == 0 {
		return "'" + name
	}
	return name
}
