package queues

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/backend/queue"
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
disk, in parts of up to 512 messages. If no host can read the next part, consumers are blocked. This command lets the
queue continue without that part. For messages with long delays, the times in the output are their due times.

Without --yes, the command only shows what would be lost. It refuses to run while any host may still have the messages:
a host that is not responding, or one that has had them since its last start. Start or restart such a host first.

The --save file gets one message per line. These messages are not verified, so inspect them before you resend them.
Then run the command again, because other parts may be damaged too.

Examples:

    chasqui queue give-up orders
    chasqui queue give-up orders --save rescued.jsonl --yes
    chasqui msg send orders --exported < rescued.jsonl`
}

// lostLine is a part of a backlog that no host has whole.
type lostLine struct {
	Partition int       `json:"partition"`
	Part      uint64    `json:"part"`
	Messages  int       `json:"messages"`
	Readable  int       `json:"readable"`
	Oldest    time.Time `json:"oldest"`
	Newest    time.Time `json:"newest"`
	// PossibleHolders say which hosts may yet have the messages, and why.
	PossibleHolders []string `json:"hopes"`
	// Saved is how many messages are in the file. Those that no frontend could open are not.
	Saved int `json:"saved"`
	// GivenUp is how many messages the queue goes on without.
	GivenUp int `json:"given_up"`
}

// giveUpTimeout bounds the command. The leaders of the slots may wait for hosts that do not answer.
const giveUpTimeout = 2 * time.Minute

// Run shows what is lost, and gives it up.
func (c *giveUpCommand) Run(g *cli.Global, q *Command) error {
	return c.Administrate(g, func(ctx context.Context, admin *access.Admin) error {
		ctx, cancel := context.WithTimeout(ctx, giveUpTimeout)
		defer cancel()
		record, err := admin.Client.GetQueue(ctx, c.Account, c.Name)
		if errors.Is(err, metadata.ErrNoSuchQueue) {
			return cli.NotFound("account %s has no queue %s: chasqui queue ls lists its queues", c.Account, c.Name)
		}
		if err != nil {
			return err
		}
		return admin.Reach(func(cache *metadata.Cache, hosts *backend.Client) error {
			client := partitions.NewClient(admin.Host, cache, hosts)
			defer client.Close()
			lost, err := client.LostSegments(ctx, record)
			if err != nil {
				return err
			}
			return c.decide(ctx, g, q, admin, hosts, record, lost)
		})
	})
}

// decide shows what is lost, saves the rest, and gives up what is meant to be.
func (c *giveUpCommand) decide(
	ctx context.Context, g *cli.Global, q *Command, admin *access.Admin, hosts *backend.Client,
	record *catalog.Queue, lost []partitions.LostSegment,
) (err error) {
	lines, messages, readable := make([]lostLine, len(lost)), 0, 0
	var holders []string
	for i := range lost {
		l := &lost[i]
		lines[i] = lostLine{
			Partition: l.Partition, Part: l.Segment, Messages: l.Messages, Readable: l.Readable,
			Oldest: time.UnixMilli(l.OldestMs).UTC(), Newest: time.UnixMilli(l.NewestMs).UTC(),
			PossibleHolders: append([]string{}, l.PossibleHolders...),
		}
		messages, readable, holders = messages+l.Messages, readable+l.Readable, append(holders, l.PossibleHolders...)
	}
	if len(lines) == 0 {
		text := "no messages of " + c.Name + " are known to be lost"
		if record.LogID != 0 {
			text += ". It is a consumer group: to skip lost messages of its log, use chasqui log seek"
		}
		return cli.Show(g.Stdout, q.Output, c.output(lines), nil, [][]string{{text}})
	}
	var refusal error
	switch {
	case len(holders) > 0:
		refusal = cli.Unavailable("nothing has changed, because hosts may still have the messages: %s",
			strings.Join(holders, "; "))
	case !c.Yes:
		refusal = cli.Misused("nothing has changed. %s of %s would be lost, except for the %d that can still be "+
			"read; add --save FILE --yes to proceed", cli.Count(messages, "message"), c.Name, readable)
	case readable > 0 && c.Save == "":
		refusal = cli.Misused("nothing has changed. %s can still be read: specify a new file with --save",
			cli.Count(readable, "message"))
	}
	if c.Save != "" && readable > 0 && len(holders) == 0 {
		if err := c.save(ctx, g, admin, lines); err != nil {
			return errors.Join(errors.New("nothing was given up"), err)
		}
	}
	for i := range lost {
		if refusal != nil {
			break
		}
		var holder string
		slot, id := record.Slots[lost[i].Partition], partitions.IDOf(record, lost[i].Partition)
		if lines[i].GivenUp, holder, err = hosts.GiveUp(ctx, slot, id, lost[i].Segment); holder != "" {
			refusal = cli.Unavailable("part %d of partition %d was not given up, because hosts may still have it: %s",
				lost[i].Segment, lost[i].Partition, holder)
		} else if err != nil {
			refusal = err
		}
	}
	header := []string{"PARTITION", "PART", "MESSAGES", "READABLE", "SENT FROM", "SENT TO", "SAVED", "GIVEN UP"}
	return errors.Join(cli.Show(g.Stdout, q.Output, c.output(lines), header, lostRows(g, lines)), refusal)
}

func (c *giveUpCommand) output(lines []lostLine) any {
	return map[string]any{"queue": c.Name, "lost": lines}
}

func lostRows(g *cli.Global, lines []lostLine) (rows [][]string) {
	for i := range lines {
		l := &lines[i]
		rows = append(rows, []string{
			strconv.Itoa(l.Partition), strconv.FormatUint(l.Part, 10), strconv.Itoa(l.Messages),
			strconv.Itoa(l.Readable), cli.TimeFor(g.Stdout, l.Oldest), cli.TimeFor(g.Stdout, l.Newest),
			strconv.Itoa(l.Saved), strconv.Itoa(l.GivenUp),
		})
	}
	return rows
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
	request := &peek.Request{
		Account: c.Account, Queue: c.Name, Most: queue.PeekMax, Partition: lost.Partition, Segment: lost.Part,
	}
	err = fmt.Errorf("%w, and only frontends can decrypt messages: pass the address of a frontend with --control",
		access.ErrNoFrontend)
	for _, address := range append(cli.Texts(c.Control), admin.Frontends()...) {
		var found []peek.Message
		if found, err = peek.Ask(ctx, admin.RPC, address, request); err != nil {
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
