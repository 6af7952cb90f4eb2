package queues

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/peek"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

type giveUpCommand struct {
	Name                 string `arg:"" help:"Name of the queue."`
	Save                 string `help:"New file for the messages that are still readable." type:"path" placeholder:"FILE"`
	Yes                  bool   `help:"Confirm the permanent loss of the unreadable messages."`
	access.AdminFlags    `embed:""`
	access.FrontendFlags `embed:""`
}

// Help is shown by chasqui queue give-up --help.
func (*giveUpCommand) Help() string {
	return `Use this command only if "chasqui status" shows the problem messages-missing. Long backlogs are stored on
disk, in parts of up to 512 messages. If no host can read the next part, consumers are blocked. This command reads the
whole backlog, and lets the queue continue without all such parts. For a log, its consumer groups continue too. For
messages with long delays, the times in the output are their due times.

Without --yes, the command only shows what would be lost. It refuses to run while any host may still have the messages:
a host that is not responding, or one that has had them since its last start. Start or restart such a host first. It
exits with 0 only if no lost messages are left in the queue.

The --save file gets one message per line. These messages are not verified, so inspect them before you resend them.

Examples:

    chasqui queue give-up orders
    chasqui queue give-up orders --save rescued.jsonl --yes
    chasqui msg send orders --exported < rescued.jsonl`
}

// lostLine is a part of a backlog that no host has whole.
type lostLine struct {
	Partition int    `json:"partition"`
	Part      uint64 `json:"part"`
	// Log says that the part belongs to the queue's log, which numbers its parts separately.
	Log      bool      `json:"log,omitempty"`
	Messages int       `json:"messages"`
	Readable int       `json:"readable"`
	Oldest   time.Time `json:"oldest"`
	Newest   time.Time `json:"newest"`
	// PossibleHolders say which hosts may yet have the messages, and why.
	PossibleHolders []string `json:"hopes"`
	// Saved is how many messages are in the file. Those that no frontend could open are not.
	Saved int `json:"saved"`
	// GivenUp is how many messages the queue goes on without.
	GivenUp int `json:"given_up"`
}

// segment returns the number by which the slot knows the part.
func (l *lostLine) segment() uint64 {
	if l.Log {
		return l.Part | backend.LogSegmentBit
	}
	return l.Part
}

// add adds the numbers of another part.
func (l *lostLine) add(other *lostLine) {
	if l.Oldest.IsZero() || other.Oldest.Before(l.Oldest) {
		l.Oldest = other.Oldest
	}
	if other.Newest.After(l.Newest) {
		l.Newest = other.Newest
	}
	l.Messages += other.Messages
	l.Readable += other.Readable
	l.Saved += other.Saved
	l.GivenUp += other.GivenUp
	for _, holder := range other.PossibleHolders {
		if !slices.Contains(l.PossibleHolders, holder) {
			l.PossibleHolders = append(l.PossibleHolders, holder)
		}
	}
}

// lostReport is the output of the command.
type lostReport struct {
	Queue string `json:"queue"`
	// Messages is the sum over Lost. Complete is always true, and scripts may read it.
	Messages int        `json:"messages"`
	Complete bool       `json:"complete"`
	Lost     []lostLine `json:"lost"`
}

// findLost lists the lost parts of a queue.
func findLost(ctx context.Context, client *partitions.Client, record *catalog.Queue) (*lostReport, error) {
	lost, err := client.LostSegments(ctx, record)
	if err != nil {
		return nil, err
	}
	report := &lostReport{Queue: record.Name, Complete: true, Lost: make([]lostLine, len(lost))}
	for i := range lost {
		l := &lost[i]
		report.Lost[i] = lostLine{
			Partition: l.Partition, Part: l.Segment &^ backend.LogSegmentBit, Log: l.Segment&backend.LogSegmentBit != 0,
			Messages: l.Messages, Readable: l.Readable,
			Oldest: time.UnixMilli(l.OldestMs).UTC(), Newest: time.UnixMilli(l.NewestMs).UTC(),
			PossibleHolders: append([]string{}, l.PossibleHolders...),
		}
		report.Messages += l.Messages
	}
	return report, nil
}

// show prints the report. The table has one row for each partition.
func (r *lostReport) show(g *cli.Global, form string) error {
	if len(r.Lost) == 0 {
		return g.Say(form, r, "no messages of "+r.Queue+" are known to be lost")
	}
	var rows [][]string
	for rest := r.Lost; len(rest) > 0; {
		sum := lostLine{Partition: rest[0].Partition}
		parts := 0
		for parts < len(rest) && rest[parts].Partition == sum.Partition {
			sum.add(&rest[parts])
			parts++
		}
		rest = rest[parts:]
		rows = append(rows, []string{
			strconv.Itoa(sum.Partition), strconv.Itoa(parts), strconv.Itoa(sum.Messages), strconv.Itoa(sum.Readable),
			cli.TimeFor(g.Stdout, sum.Oldest), cli.TimeFor(g.Stdout, sum.Newest), strconv.Itoa(sum.Saved),
			strconv.Itoa(sum.GivenUp),
		})
	}
	header := []string{"PARTITION", "PARTS", "MESSAGES", "READABLE", "SENT FROM", "SENT TO", "SAVED", "GIVEN UP"}
	return cli.Show(g.Stdout, form, r, header, rows)
}

// Run shows what is lost, and gives it up.
func (c *giveUpCommand) Run(g *cli.Global, q *Command) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		record, err := c.lookUp(ctx, admin, c.Name)
		if err != nil {
			return err
		}
		return admin.Reach(func(cache *metadata.Cache, hosts *backend.Client) error {
			client := partitions.NewClient(admin.Host, cache, hosts)
			defer client.Close()
			report, err := findLost(ctx, client, record)
			if err != nil {
				return err
			}
			if len(report.Lost) > 0 {
				err = c.saveAndGiveUp(ctx, g, admin, hosts, record, report)
				if err == nil {
					err = c.checkNoneLeft(ctx, client, record)
				}
			}
			if err == nil && record.IsGroup() {
				err = c.checkLog(ctx, admin, client, record)
			}
			if err != nil && len(report.Lost) == 0 {
				return err
			}
			return errors.Join(report.show(g, q.Output), err)
		})
	})
}

func (c *giveUpCommand) lookUp(ctx context.Context, admin *access.Admin, name string) (*catalog.Queue, error) {
	ctx, cancel := context.WithTimeout(ctx, giveUpStepTimeout)
	defer cancel()
	record, err := admin.Client.GetQueue(ctx, c.Account, name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, cli.NotFound("account %s has no queue %s: chasqui queue ls lists its queues", c.Account, name)
	}
	return record, err
}

// giveUpStepTimeout bounds each request of the command. The whole command takes as long as its backlog needs.
const giveUpStepTimeout = 2 * time.Minute

// saveAndGiveUp saves the readable messages, and gives the lost parts up, as far as the flags and the hosts allow. It
// notes in the report what it has done.
func (c *giveUpCommand) saveAndGiveUp(ctx context.Context, g *cli.Global, admin *access.Admin, hosts *backend.Client,
	record *catalog.Queue, report *lostReport) error {
	var total lostLine
	for i := range report.Lost {
		total.add(&report.Lost[i])
	}
	if len(total.PossibleHolders) > 0 {
		return cli.Unavailable("nothing has changed. %s of %s cannot be read, but hosts may still have the messages: %s",
			cli.Count(report.Messages, "message"), c.Name, strings.Join(total.PossibleHolders, "; "))
	}
	if c.Save != "" && total.Readable > 0 {
		if err := c.save(ctx, g, admin, report.Lost); err != nil {
			return errors.Join(errors.New("nothing was given up"), err)
		}
	}
	switch {
	case !c.Yes && total.Readable == 0:
		return cli.Misused("nothing has changed. %s of %s would be lost, and none can still be read; add --yes to proceed",
			cli.Count(report.Messages, "message"), c.Name)
	case !c.Yes:
		return cli.Misused("nothing has changed. %s of %s would be lost, except for up to %d that can still be read; "+
			"add --save FILE --yes to proceed", cli.Count(report.Messages, "message"), c.Name, total.Readable)
	case total.Readable > 0 && c.Save == "":
		return cli.Misused("nothing has changed. %s can still be read: specify a new file with --save",
			cli.Count(total.Readable, "message"))
	}

	for i := range report.Lost {
		l := &report.Lost[i]
		givenUp, refusal, err := hosts.GiveUp(ctx, record.Slots[l.Partition], partitions.IDOf(record, l.Partition),
			l.segment())
		if err != nil {
			return err
		}
		if refusal != "" {
			return cli.Unavailable("part %d of partition %d was not given up: %s", l.Part, l.Partition, refusal)
		}
		l.GivenUp = givenUp
	}
	return nil
}

// checkNoneLeft returns an error if the queue still has lost parts, for example because more were damaged meanwhile.
func (c *giveUpCommand) checkNoneLeft(ctx context.Context, client *partitions.Client, record *catalog.Queue) error {
	left, err := findLost(ctx, client, record)
	if err != nil {
		return fmt.Errorf("the messages were given up, but it is unknown whether %s has lost others: %w", c.Name, err)
	}
	if len(left.Lost) > 0 {
		return cli.Unavailable("%s of %s still cannot be read: run the command again",
			cli.Count(left.Messages, "message"), c.Name)
	}
	return nil
}

// checkLog returns an error if the log of a consumer group has lost parts. They concern all groups of the log, so the
// operator must name the log.
func (c *giveUpCommand) checkLog(ctx context.Context, admin *access.Admin, client *partitions.Client,
	group *catalog.Queue) error {
	name := group.Attributes.Log
	log, err := c.lookUp(ctx, admin, name)
	if err != nil {
		return err
	}
	lost, err := findLost(ctx, client, log)
	if err != nil || len(lost.Lost) == 0 {
		return err
	}
	return cli.Misused("%s is a consumer group of the log %s, of which %s cannot be read: run chasqui queue give-up %[2]s",
		c.Name, name, cli.Count(lost.Messages, "message"))
}

// save writes the messages that can still be read to a new file, and notes how many these are.
func (c *giveUpCommand) save(ctx context.Context, g *cli.Global, admin *access.Admin, lines []lostLine) (err error) {
	disk, err := cli.OpenFolder(g, filepath.Dir(c.Save))
	if err != nil {
		return err
	}
	file, err := disk.Create(filepath.Base(c.Save))
	if errors.Is(err, fs.ErrExist) {
		return cli.Misused("--save %s: the file already exists; name a new one", c.Save)
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	end := int64(0)
	for i := range lines {
		text, saved, err := c.salvage(ctx, admin, &lines[i])
		if err != nil {
			return err
		}
		if _, err := file.WriteAt(text, end); err != nil {
			return fmt.Errorf("write to %s: %w", c.Save, err)
		}
		end, lines[i].Saved = end+int64(len(text)), saved
	}
	return errors.Join(file.Sync(), disk.SyncDir("."))
}

// salvage has a frontend open the messages that can still be read, and returns them as chasqui export writes them.
func (c *giveUpCommand) salvage(
	ctx context.Context, admin *access.Admin, lost *lostLine,
) (text []byte, saved int, err error) {
	if lost.Readable == 0 {
		return nil, 0, nil
	}
	request := &peek.Salvage{Account: c.Account, Queue: c.Name, Partition: lost.Partition, Segment: lost.segment()}
	ctx, cancel := context.WithTimeout(ctx, giveUpStepTimeout)
	defer cancel()
	err = fmt.Errorf("%w, and only frontends can decrypt messages: pass the address of a frontend with --control",
		access.ErrNoFrontend)
	for _, address := range append(cli.Texts(c.Control), admin.Frontends()...) {
		var found []peek.Message
		if found, err = request.Ask(ctx, admin.RPC, address); err != nil {
			continue
		}
		var lines bytes.Buffer
		for i := range found {
			if found[i].Locked {
				continue
			}
			if err := json.NewEncoder(&lines).Encode(&found[i]); err != nil {
				return nil, 0, err
			}
			saved++
		}
		return lines.Bytes(), saved, nil
	}
	return nil, 0, err
}
