package catalog_test

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"chasqui/metadata/catalog"
	"chasqui/metadata/placement"
	"chasqui/node/replicas"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the files in testdata")

// TestScripts runs testdata/*.txt. Each line is a command or a comment, and the indented lines below a command are
// its results. script.run describes the commands.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			got := runScript(t, string(text))
			if *update {
				require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
				return
			}
			require.Equal(t, string(text), got)
		})
	}
}

func runScript(t *testing.T, text string) string {
	s := &script{t: t, catalog: catalog.New()}
	var out strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "  ") {
			continue // the output of an earlier run
		}
		out.WriteString(line)
		if command := strings.TrimSpace(line); command != "" && command[0] != '#' {
			for _, output := range s.run(strings.Fields(command)) {
				fmt.Fprintf(&out, "  %s\n", output)
			}
		}
	}
	return out.String()
}

// script is a catalog and the time of the next command.
type script struct {
	t       *testing.T
	catalog *catalog.Catalog
	now     int64
}

// run executes one command:
//
//	at MS                                        set the time
//	level N                                      set the level; a script begins at the newest
//	register ID INCARNATION ADDRESS [MS]         register a host, whose data folder was made at MS to replace a lost one
//	process ID INCARNATION BOOT REACHED          note a host's process, and show which is the latest
//	assign SLOTS REPLICAS                        spread slots over the registered hosts
//	begin SLOT HOST REPLICA                      add a replica on a host, for another one; REPLICA is HOST, HOST#NUMBER
//	                                             or "-"
//	settle SLOT REPLICA REPLICA REPLICA...       the change is over that added the first and removed the second; the
//	                                             others are left
//	state ID serving|drained|leaving|removed     decide about a host
//	create|set|delete|purge|restore ACCOUNT NAME WORD...
//	                                             WORD: Attribute=value tag.KEY=VALUE untag.KEY= request=ID cooldown=MS
//	                                             delete: keep=MS force=true; restore: id=ID
//	identity ACCOUNT[/USER[/KEY]] WORD...        make an identity, or change it; of a root's key USER is empty
//	                                             WORD: version=VERSION disabled=true name=TEXT policy=TEXT expires=MS
//	                                             request=ID
//	drop ACCOUNT[/USER[/KEY]]                    delete an identity
//	datakey ACCOUNT[/KMS] WRAPPED [VERSION [ID]] make a data key, or replace the one of this version; show the account's
//	invite ID ROLE ADDRESS SECRET MS BY [KNOWN=ROLE=ADDRESS=KEY]...
//	                                             invite a host for MS milliseconds; the others are in a file of pins.
//	                                             SECRET+OPEN keeps the tokens of the invitation with the secret OPEN
//	join ID SECRET KEY                           join with the secret of an invitation
//	certify ID ADDRESS CERTIFICATE KEY           join with a certificate
//	revoke ID|- [KEY]                            take all keys from a host, or a certain one; all three show the keys
//	vip add|remove ADDRESS [ZONE]                change the virtual IPs and show them
//	balancers [ZONE=ID,ID...]...                 give the virtual IPs the balancers that are there, and show them
//	changes VERSION LIMIT                        show what has changed since
//	events ACCOUNT AFTER LIMIT                   show the audit trail; WORD by=NAME in the commands above says who wants
//	                                             a change
//	list ACCOUNT PREFIX AFTER LIMIT              "-" is the empty text
//	pushed ACCOUNT NAME LIMIT                    show the queues after this one whose messages are pushed or fetched
//	migrate ACCOUNT NAME TO [PARTITION]          let a partition go to another slot
//	grow ACCOUNT NAME SLOT [PARTITION]           give a queue another partition, or split one of a FIFO queue
//	end ID|latest done|given-up                  end a migration
//	cell ID SLOTS new|founded MANAGER=ADDRESS... register a cell
//	cell ID FROM TO [force|lost]                 decide about a cell, by the numbers of its states
//	cell ID slots|led NUMBER                     give a cell slots, or say how many of these have had a leader
//	evacuees                                     show partitions that must leave their cells
//	whereabouts ACCOUNT NAME ID                  show a queue that exists, or can be restored
//	cluster                                      show hosts, slots and their load
//	tombstones                                   show deleted queues
//	restorable ACCOUNT PREFIX LIMIT              show those that can be restored
func (s *script) run(words []string) []string {
	switch words[0] {
	case "at":
		s.now = s.number(words[1])
		return nil
	case "level":
		s.catalog.SetLevel(int(s.number(words[1])))
		return nil
	case "register":
		host := catalog.Host{ID: words[1], Incarnation: uint64(s.number(words[2])), Address: words[3]}
		if len(words) > 4 {
			host.RejoinMs = s.number(words[4])
		}
		return s.apply(&catalog.Command{Kind: catalog.KindRegisterHost, Host: host})
	case "process":
		lines := s.apply(&catalog.Command{Kind: catalog.KindNoteProcesses, Processes: []catalog.Process{{
			HostID: words[1], Incarnation: uint64(s.number(words[2])), Boot: uint64(s.number(words[3])),
			DurableFrame: uint64(s.number(words[4])),
		}}})
		if p, ok := s.catalog.Process(words[1]); ok {
			lines = append(lines, fmt.Sprintf("latest incarnation=%d boot=%d reached=%d", p.Incarnation, p.Boot, p.DurableFrame))
		}
		return lines
	case "assign":
		return s.apply(&catalog.Command{
			Kind: catalog.KindAssignSlots, Assignment: placement.InitialAssignment(s.catalog.Hosts(), int(s.number(words[1])),
				int(s.number(words[2]))),
		})
	case "add":
		first := s.number(words[1])
		return s.apply(&catalog.Command{Kind: catalog.KindAssignSlots, Assignment: slices.Concat(
			make(catalog.Assignment, first), placement.InitialAssignment(s.catalog.Hosts(), int(s.number(words[2])), 2))})
	case "begin", "settle":
		command := &catalog.Command{Kind: catalog.KindBeginChange, Change: catalog.SlotChange{
			Slot: uint16(s.number(words[1])), Add: s.replica(words[2]), Remove: s.replica(words[3]),
		}}
		if words[0] == "settle" {
			command.Kind = catalog.KindSettleSlot
			for _, word := range words[4:] {
				command.Change.Replicas = append(command.Change.Replicas, s.replica(word))
			}
		}
		return append(s.apply(command), describeSlot(int(command.Change.Slot), &s.catalog.Slots()[command.Change.Slot]))
	case "state":
		states := map[string]catalog.State{"serving": catalog.Serving, "drained": catalog.Drained, "leaving": catalog.Leaving,
			"removed": catalog.Removed}
		lines := s.apply(&catalog.Command{Kind: catalog.KindSetHostState, HostState: catalog.HostState{HostID: words[1],
			State: states[words[2]]}})
		return append(lines, fmt.Sprintf("%s is %s", words[1], s.catalog.HostState(words[1]).State))
	case "create", "set", "delete", "purge", "restore":
		return s.apply(s.queueCommand(words))
	case "identity", "drop":
		return s.apply(s.identityCommand(words))
	case "datakey":
		command := &catalog.Command{Kind: catalog.KindSetDataKey, DataKey: catalog.DataKey{Wrapped: []byte(words[2])}}
		command.DataKey.Account, command.DataKey.KMS, _ = strings.Cut(words[1], "/")
		if len(words) > 3 {
			command.IfVersion = uint64(s.number(words[3]))
		}
		if len(words) > 4 {
			command.DataKey.ID = uint64(s.number(words[4]))
		}
		lines := s.apply(command)
		for _, k := range s.catalog.DataKeys(command.DataKey.Account) {
			lines = append(lines, fmt.Sprintf("%v kms=%q wrapped=%s version=%d created=%d after-queues=%v", k, k.KMS, k.Wrapped,
				k.Version, k.CreatedMs, k.CreatedAfterQueues))
		}
		return lines
	case "invite", "join", "certify", "revoke":
		return append(s.apply(hostCommand(s, words)), s.hostKeys()...)
	case "vip", "balancers":
		return s.changeVIPs(words)
	case "changes":
		changed, more := s.catalog.IdentityChanges(uint64(s.number(words[1])), int(s.number(words[2])))
		lines := []string{fmt.Sprintf("more=%v", more)}
		for _, i := range changed {
			lines = append(lines, describeIdentity(i))
		}
		return lines
	case "events":
		events, more := s.catalog.Events(strings.Trim(words[1], "-"), uint64(s.number(words[2])), int(s.number(words[3])))
		lines := []string{fmt.Sprintf("more=%v", more)}
		for _, e := range events {
			line := fmt.Sprintf("%d at %d %s: %s %s", e.Number, e.TimeMs, e.Actor.KeyID, e.Name,
				cmp.Or(e.Queue, e.IdentityID.String()))
			for _, name := range slices.Sorted(maps.Keys(e.Changed)) {
				line += fmt.Sprintf(", %s=%s", name, e.Changed[name])
			}
			lines = append(lines, line)
		}
		return lines
	case "list":
		queues, more := s.catalog.List(words[1], strings.Trim(words[2], "-"), strings.Trim(words[3], "-"),
			int(s.number(words[4])))
		var names []string
		for _, q := range queues {
			names = append(names, q.Name)
		}
		return []string{fmt.Sprintf("%v more=%v", names, more)}
	case "pushed":
		queues, more := s.catalog.ListPushed(strings.Trim(words[1], "-"), strings.Trim(words[2], "-"),
			int(s.number(words[3])))
		var lines []string
		for _, q := range queues {
			lines = append(lines, q.Account+" "+q.Name+" "+q.Attributes.PushUrl+q.Attributes.SourceUrl)
		}
		if more {
			lines = append(lines, "more")
		}
		return lines
	case "migrate", "grow", "end":
		return append(s.apply(migrationCommand(s, words)), s.migrations()...)
	case "cell":
		return append(s.apply(cellCommand(s, words)), s.cells()...)
	case "whereabouts":
		if q := s.catalog.QueueByID(words[1], words[2], uint64(s.number(words[3]))); q != nil {
			return []string{describe(q)}
		}
		return []string{"nowhere"}
	case "evacuees":
		leaving, account, name := s.catalog.EvacuationCandidates("", "", 1)
		return []string{fmt.Sprintf("%d up to %s/%s", len(leaving), account, name)}
	case "cluster":
		return s.cluster()
	case "tombstones":
		return describeTombstones(s.catalog.Tombstones())
	case "restorable":
		return describeTombstones(s.catalog.Restorable(words[1], strings.Trim(words[2], "-"), int(s.number(words[3]))))
	default:
		s.t.Fatalf("unknown script command %q", words[0])
		return nil
	}
}

func migrationCommand(s *script, words []string) *catalog.Command {
	command := &catalog.Command{Kind: catalog.KindBeginMigration}
	m := &command.Migration
	if words[0] == "end" {
		command.Kind, m.Moved = catalog.KindEndMigration, words[2] == "done"
		if all := s.catalog.Migrations(); words[1] == "latest" {
			m.ID = all[len(all)-1].ID
		} else {
			m.ID = uint64(s.number(words[1]))
		}
		return command
	}
	if m.Account, m.Name, m.To = words[1], words[2], uint16(s.number(words[3])); words[0] == "grow" {
		command.Kind = catalog.KindGrowQueue
	}
	if len(words) > 4 {
		m.Partition = uint16(s.number(words[4]))
	}
	return command
}

func (s *script) migrations() (lines []string) {
	for _, m := range s.catalog.Migrations() {
		lines = append(lines, fmt.Sprintf("%d: %s/%s partition %d goes from %d to %d", m.ID, m.Account, m.Name, m.Partition,
			m.From, m.To))
	}
	return append(lines, fmt.Sprintf("load=%v", s.catalog.SlotLoad()))
}

func cellCommand(s *script, words []string) *catalog.Command {
	if founded := words[3] == "founded"; founded || words[3] == "new" {
		cell := catalog.Cell{ID: words[1], InitialSlots: uint16(s.number(words[2])), Bootstrapped: founded}
		for _, word := range words[4:] {
			id, address, _ := strings.Cut(word, "=")
			cell.Managers = append(cell.Managers, replicas.Member{ID: id, Address: address})
		}
		return &catalog.Command{Kind: catalog.KindRegisterCell, Cell: cell}
	}
	switch words[2] {
	case "slots":
		return &catalog.Command{Kind: catalog.KindChangeCell, CellChange: catalog.CellChange{ID: words[1],
			TotalSlots: uint16(s.number(words[3]))}}
	case "led":
		return &catalog.Command{Kind: catalog.KindChangeCell, CellChange: catalog.CellChange{ID: words[1],
			UsableAdded: uint16(s.number(words[3]))}}
	}
	return &catalog.Command{Kind: catalog.KindChangeCell, CellChange: catalog.CellChange{
		ID: words[1], From: catalog.CellState(s.number(words[2])), To: catalog.CellState(s.number(words[3])),
		Force: len(words) > 4, Lost: len(words) > 4 && words[4] == "lost",
	}}
}

func (s *script) cells() (lines []string) {
	for _, c := range s.catalog.Cells() {
		lines = append(lines, fmt.Sprintf("%s: state=%d slots=%d-%d founded=%v managers=%v partitions=%d restorable=%d", c.ID,
			c.State, c.FirstSlot, c.FirstSlot+c.InitialSlots-1, c.Bootstrapped, c.Managers,
			s.catalog.PartitionsIn(&c), s.catalog.RestorableIn(&c)))
		if len(c.AddedSlots) > 0 {
			lines = append(lines, fmt.Sprintf("%s: added=%v led=%d", c.ID, c.AddedSlots, c.UsableAdded))
		}
	}
	return append(lines, fmt.Sprintf("slots for partitions: %v", s.catalog.SlotsForPartitions()))
}

func (s *script) cluster() []string {
	lines := []string{fmt.Sprintf("version=%d load=%v", s.catalog.ClusterVersion(), s.catalog.SlotLoad())}
	for _, h := range s.catalog.Hosts() {
		lines = append(lines, fmt.Sprintf("host %s incarnation=%d address=%s", h.ID, h.Incarnation, h.Address))
	}
	for slot := range s.catalog.Slots() {
		lines = append(lines, describeSlot(slot, &s.catalog.Slots()[slot]))
	}
	return lines
}

func describeSlot(number int, s *catalog.Slot) string {
	show := func(r catalog.Replica) string {
		if r.Number == 0 {
			return r.HostID
		}
		return fmt.Sprintf("%s#%d", r.HostID, r.Number)
	}
	var members []string
	for _, r := range s.Replicas {
		members = append(members, show(r))
	}
	line := fmt.Sprintf("slot %d on %v", number, members)
	if s.Changing() {
		line += fmt.Sprintf(", adds %s, removes %s", show(s.Add), cmp.Or(show(s.Remove), "none"))
	}
	return line
}

// replica reads "-" for none, HOST, or HOST#NUMBER.
func (s *script) replica(word string) catalog.Replica {
	host, number, added := strings.Cut(strings.Trim(word, "-"), "#")
	r := catalog.Replica{HostID: host}
	if added {
		r.Number = uint32(s.number(number))
	}
	return r
}

func (s *script) queueCommand(words []string) *catalog.Command {
	command := &catalog.Command{Account: words[1], Name: words[2], CooldownMs: 60_000, Tags: map[string]string{}}
	command.Kind = map[string]catalog.Kind{
		"create": catalog.KindCreateQueue, "set": catalog.KindSetAttributes,
		"delete": catalog.KindDeleteQueue, "purge": catalog.KindMarkPurged, "restore": catalog.KindRestoreQueue,
	}[words[0]]
	for _, word := range words[3:] {
		key, value, ok := strings.Cut(word, "=")
		require.True(s.t, ok, word)
		if tag, ok := strings.CutPrefix(key, "tag."); ok {
			command.Tags[tag] = value
		} else if tag, ok := strings.CutPrefix(key, "untag."); ok {
			command.RemoveTags = append(command.RemoveTags, tag)
		} else if key == "request" {
			copy(command.RequestID[:], value)
		} else if key == "by" {
			command.Actor = &catalog.Actor{KeyID: value}
		} else if key == "cooldown" {
			command.CooldownMs = s.number(value)
		} else if key == "keep" {
			command.Deletion.RestoreMs = s.number(value)
		} else if key == "id" {
			command.Deletion.QueueID = uint64(s.number(value))
		} else if key == "force" {
			command.Deletion.Force = value == "true"
		} else {
			give(s.t, &command.Patch, key, value)
		}
	}
	return command
}

func hostCommand(s *script, words []string) *catalog.Command {
	command := &catalog.Command{Kind: catalog.KindRevokeHost,
		HostKeys: []catalog.HostKey{{ID: strings.Trim(words[1], "-")}}, Actor: new(catalog.Actor)}
	host := &command.HostKeys[0]
	secret := func(text string) []byte { return append(make([]byte, 32-len(text)), text...) }
	switch words[0] {
	case "invite":
		command.Kind = catalog.KindInviteHost
		own, open, keeps := strings.Cut(words[4], "+")
		host.Role, host.Address, host.Secret, host.ExpiresMs, host.InvitedBy = words[2], words[3], secret(own),
			s.number(words[5]), words[6]
		if keeps {
			host.KeptSecrets = [][]byte{secret(open)}
		}
		for _, known := range words[7:] {
			pin := strings.Split(known, "=")
			command.HostKeys = append(command.HostKeys, catalog.HostKey{ID: pin[0], Role: pin[1], Address: pin[2],
				Fingerprint: pin[3]})
		}
	case "join":
		command.Kind, host.Secret, host.Fingerprint = catalog.KindJoinHost, secret(words[2]), words[3]
	case "certify":
		command.Kind, host.Address, host.Certificate, host.Fingerprint = catalog.KindJoinHost, words[2], words[3], words[4]
	default:
		if len(words) > 2 {
			host.Fingerprint = words[2]
		}
	}
	return command
}

func (s *script) changeVIPs(words []string) []string {
	command := &catalog.Command{Kind: catalog.KindSetVIPs, IfVersion: s.catalog.VIPs().Version, VIPs: s.catalog.VIPs()}
	list := &command.VIPs.List
	switch {
	case words[0] == "balancers":
		balancers := map[string][]string{}
		for _, word := range words[1:] {
			zone, ids, _ := strings.Cut(word, "=")
			balancers[zone] = slices.Sorted(strings.SplitSeq(ids, ","))
		}
		*list = placement.SpreadVIPs(*list, func(v *catalog.VIP) ([]string, string) { return balancers[v.Zone], v.Primary })
	case words[1] == "add":
		*list = append(slices.Clone(*list), catalog.VIP{Address: words[2], Zone: words[3]})
		slices.SortFunc(*list, func(a, b catalog.VIP) int { return cmp.Compare(a.Address, b.Address) })
	default:
		*list = slices.DeleteFunc(slices.Clone(*list), func(v catalog.VIP) bool { return v.Address == words[2] })
	}
	lines := s.apply(command)
	for _, v := range s.catalog.VIPs().List {
		lines = append(lines, fmt.Sprintf("%s in %s: %s, %s", v.Address, v.Zone, cmp.Or(v.Primary, "nobody"),
			cmp.Or(v.Secondary, "nobody")))
	}
	return lines
}

func (s *script) hostKeys() (lines []string) {
	keys, revoked, version := s.catalog.HostKeys()
	for _, k := range keys {
		lines = append(lines, fmt.Sprintf("%s %s %s key=%q by=%q until=%d", k.ID, k.Role, k.Address, k.Fingerprint,
			k.InvitedBy, k.ExpiresMs))
	}
	for _, k := range s.catalog.FormerHostKeys() {
		lines = append(lines, fmt.Sprintf("formerly %s %s key=%q", k.ID, k.Role, k.Fingerprint))
	}
	return append(lines, fmt.Sprintf("revoked=%v version=%d", revoked, version))
}

func (s *script) identityCommand(words []string) *catalog.Command {
	command := &catalog.Command{Kind: catalog.KindSetIdentity}
	if words[0] == "drop" {
		command.Kind = catalog.KindDeleteIdentity
	}
	i := &command.Identity
	id := append(strings.Split(words[1], "/"), "", "")
	if i.Account, i.User, i.Key = id[0], id[1], id[2]; i.Key != "" {
		i.Secret = []byte("sealed")
	}
	for _, word := range words[2:] {
		key, value, _ := strings.Cut(word, "=")
		switch key {
		case "version":
			command.IfVersion = uint64(s.number(value))
		case "disabled":
			i.Disabled = value == "true"
		case "name":
			i.Name = value
		case "by":
			command.Actor = &catalog.Actor{KeyID: value}
		case "policy":
			i.Policies = map[string]string{"p": value}
		case "expires":
			i.ExpiresMs = s.number(value)
		case "request":
			copy(command.RequestID[:], value)
		default:
			s.t.Fatalf("unknown word %q", word)
		}
	}
	return command
}

func describeIdentity(i *catalog.Identity) string {
	line := fmt.Sprintf("%d %s created=%d", i.Version, i, i.CreatedMs)
	for _, more := range []struct {
		is   bool
		text string
	}{
		{i.DeletedMs != 0, fmt.Sprintf(" deleted=%d", i.DeletedMs)}, {i.Disabled, " disabled"},
		{i.Name != "", " name=" + i.Name}, {len(i.Policies) > 0, fmt.Sprintf(" policies=%v", i.Policies)},
		{i.ExpiresMs != 0, fmt.Sprintf(" expires=%d", i.ExpiresMs)},
	} {
		if more.is {
			line += more.text
		}
	}
	return line
}

func (s *script) apply(command *catalog.Command) []string {
	result := s.catalog.Apply(s.now, [][]byte{command.Encode()})[0].(*catalog.Result)
	_, err := s.catalog.CheckIndexes()
	require.NoError(s.t, err)
	line := result.Code.String()
	if result.Attribute != "" {
		line += " attribute=" + result.Attribute
	}
	if result.Detail != "" {
		line += ": " + result.Detail
	}
	restored, written := catalog.New(), snapshotBytes(s.t, s.catalog)
	require.NoError(s.t, restored.Restore(bytes.NewReader(written)))
	require.Equal(s.t, written, snapshotBytes(s.t, restored))
	if result.Queue == nil {
		return []string{line}
	}
	return []string{line + " " + describe(result.Queue)}
}

func describeTombstones(tombstones []*catalog.Tombstone) (lines []string) {
	for _, t := range tombstones {
		line := fmt.Sprintf("id=%d %s/%s slots=%v deleted=%d", t.Queue.ID, t.Queue.Account, t.Queue.Name,
			t.Queue.Slots, t.DeletedMs)
		if t.Queue.RestoreMs != 0 {
			line += fmt.Sprintf(" restorable-until=%d", t.RestorableUntilMs())
		}
		lines = append(lines, line)
	}
	return lines
}

// describe shows a record. Of its attributes it shows only those that differ from the defaults.
func describe(q *catalog.Queue) string {
	line := fmt.Sprintf("id=%d version=%d slots=%v created=%d modified=%d", q.ID, q.Version, q.Slots,
		q.CreatedMs, q.ModifiedMs)
	if q.PurgedMs != 0 {
		line += fmt.Sprintf(" purged=%d", q.PurgedMs)
	}
	if q.RestoreMs != 0 {
		line += fmt.Sprintf(" restorable-for=%d", q.RestoreMs)
	}
	if q.PlacementVersion != 0 {
		line += fmt.Sprintf(" placed=%d", q.PlacementVersion)
	}
	if len(q.Grown) > 0 {
		line += fmt.Sprintf(" grown=%v", q.Grown)
	}
	if q.DedupPerGroup {
		line += " dedup-per-group"
	}
	if q.DedupScopeFromMs != 0 {
		line += fmt.Sprint(" scope-from=", q.DedupScopeFromMs)
	}
	if len(q.Tags) > 0 {
		line += fmt.Sprintf(" tags=%v", q.Tags) // fmt sorts maps
	}
	values, defaults := attributeTexts(q.Attributes), attributeTexts(catalog.DefaultAttributes(q.FIFO))
	for i, name := range catalog.AttributeNames() {
		if values[i] != defaults[i] {
			line += fmt.Sprintf(" %s=%s", name, values[i])
		}
	}
	return line
}

func (s *script) number(text string) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	require.NoError(s.t, err)
	return n
}
