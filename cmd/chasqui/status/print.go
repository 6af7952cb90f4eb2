package status

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"chasqui/cmd/chasqui/cli"
	"chasqui/node/replicas"
)

func (r *Report) print(w io.Writer, form string) error {
	if form == "json" {
		return cli.WriteJSON(w, r, "  ")
	}
	tables := r.tablesFor(w)
	if columns, _, ok := cli.TerminalSize(w); ok { // the list of problems repeats what is cut off
		lines := strings.Split(tables, "\n")
		for i := range lines {
			lines[i] = cli.Cut(lines[i], columns)
		}
		tables = strings.Join(lines, "\n")
	}
	paint := cli.Painter(w)
	_, err := io.WriteString(w,
		r.summary(paint)+r.problems(paint)+r.outdated()+"\n"+r.paintHosts(paint, tables))
	return err
}

// painter colours one line of text; see cli.Painter.
type painter = func(cli.Colour, string) string

// paintHosts colours the rows of unhealthy hosts in a result of tables. It runs after the layout, because tabwriter and
// cli.Cut would count escape sequences as text.
func (r *Report) paintHosts(paint painter, tables string) string {
	lines, row := strings.Split(tables, "\n"), 1 // row 0 is the header
	for _, h := range r.Hosts {
		if !h.Healthy {
			lines[row] = paint(cli.Red, lines[row])
		}
		row += 1 + strings.Count(h.Detail, "\n")
	}
	return strings.Join(lines, "\n")
}

// summary returns the verdict, followed by a few lines about the whole cluster.
func (r *Report) summary(paint painter) string {
	queues, level := "queues unknown", "level unknown"
	if r.Level > 0 {
		queues, level = cli.Count(r.Queues, "queue"), fmt.Sprintf("level %d", r.Level)
	}
	colour := cli.Red
	if r.Healthy {
		colour = cli.Green
	}
	state := fmt.Sprintf("%s; %s; %s; the cluster is %s", queues, r.versions(), level, healthy(r.Healthy))
	text := r.Verdict + "\n" + paint(colour, state) + "\n"
	if r.Survives != nil {
		text += "it " + r.Survives.Text + "\n"
	}
	if r.LevelNote != "" {
		text += r.LevelNote + "\n"
	}
	if backups := r.describeBackups(); backups != "" {
		text += backups + "\n"
	}
	return text
}

// tablesFor returns the tables, narrower ones if the terminal is too narrow for all.
func (r *Report) tablesFor(w io.Writer) string {
	columns, _, ok := cli.TerminalSize(w)
	for _, size := range []tableSize{fullTables, narrowTables} {
		tables := r.tables(size)
		if !ok || !slices.ContainsFunc(strings.Split(tables, "\n"), func(line string) bool {
			return utf8.RuneCountInString(line) > columns
		}) {
			return tables
		}
	}
	return r.tables(leastTables)
}

// tableSize says which columns the table of hosts has.
type tableSize int

const (
	fullTables   tableSize = iota
	narrowTables           // without addresses and numbers of processes
	leastTables            // also without the disks
)

// tables renders the hosts, slots and cells. The table of hosts comes first.
func (r *Report) tables(size tableSize) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	where, disk := "ADDRESS\tADMIN\tPID\t", "DISK FREE\tLAST SYNC\t"
	if size > fullTables {
		where = ""
	}
	if size > narrowTables {
		disk = ""
	}
	fmt.Fprintf(table, "ROLE\tID\t%sHEALTH\t%sDETAIL\n", where, disk)
	for _, h := range r.Hosts {
		if disk != "" {
			disk = "-\t-\t"
			if h.FreeBytes != nil {
				disk = fmt.Sprintf("%.1f GiB\t%.1f ms\t", float64(*h.FreeBytes)/(1<<30), h.LastSyncMs)
			}
		}
		if where != "" {
			admin := cmp.Or(cli.LocalAddress(h.Admin), "-")
			where = fmt.Sprintf("%s\t%s\t%s\t", cli.LocalAddress(h.Address), admin, showPID(h.PID))
		}
		state := healthy(h.Healthy)
		if h.Healthy && h.stopped {
			state = "stopped"
		}
		fmt.Fprintf(table, "%s\t%s\t%s%s\t%s%s\n", h.Role, h.ID, where, state, disk, h.Detail)
	}
	if len(r.Metadata) > 0 {
		fmt.Fprintln(table, "\nMETADATA\tROLE\tTERM\tLAST\tCOMMIT\tAPPLIED")
		for _, m := range r.Metadata {
			if !m.Answers {
				fmt.Fprintf(table, "%s\tno answer: %s\n", cmp.Or(m.ID, m.Address), m.Reason)
				continue
			}
			fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d\t%d\n", m.ID, m.Role, m.Term, m.LastIndex, m.CommitIndex, m.AppliedIndex)
		}
	}
	if len(r.Slots) > 0 {
		fmt.Fprintln(table, "\nSLOT\tLEADER\tTERM\tPARTITIONS\tFOLLOWERS (LAG IN ENTRIES)")
		for _, s := range r.Slots {
			fmt.Fprintf(table, "%d\t%s\t%d\t%d\t%s\n", s.Slot, cmp.Or(s.Leader, "none"), s.Term, s.Partitions, s.followers())
		}
	}
	if len(r.Cells) > 0 {
		fmt.Fprintln(table, "\nCELL\tSTATE\tPARTITIONS\tUSED\tMOST USED")
		for _, cell := range r.Cells {
			fmt.Fprintf(table, "%s\t%s\t%d\t%d%%\t%s\n", cell.ID, cell.State, cell.Partitions, cell.Used, cell.MostUsed)
		}
	}
	if zones := r.zones(); len(zones) > 1 {
		fmt.Fprintln(table, "\nZONE\tHOSTS")
		for _, zone := range slices.Sorted(maps.Keys(zones)) {
			fmt.Fprintf(table, "%s\t%s\n", zone, strings.Join(zones[zone], ", "))
		}
	}
	_ = table.Flush() // a Builder takes everything
	if len(r.Placement) > 0 {
		fmt.Fprintf(&text, "\nPLACEMENT\n%s\n", strings.Join(r.Placement, "\n"))
	}
	return text.String()
}

// showPID formats a process ID. An unknown ID is not shown as 0, because "kill 0" would end the operator's shell.
func showPID(pid int) string {
	if pid == 0 {
		return "-"
	}
	return strconv.Itoa(pid)
}

// zones returns the hosts of each data center, as far as that is known.
func (r *Report) zones() map[string][]string {
	zones := map[string][]string{}
	for _, h := range r.Hosts {
		if h.Zone != "" {
			zones[h.Zone] = append(zones[h.Zone], h.ID)
		}
	}
	return zones
}

// versions says which programs the hosts run, and which host runs which if they differ.
func (r *Report) versions() string {
	hosts := map[string][]string{}
	for _, h := range r.Hosts {
		if h.Version != "" {
			hosts[h.Version] = append(hosts[h.Version], h.ID)
		}
	}
	var texts []string
	for _, version := range slices.Sorted(maps.Keys(hosts)) {
		text := "version " + version
		if len(hosts) > 1 {
			text += " on " + strings.Join(hosts[version], ", ")
		}
		texts = append(texts, text)
	}
	return cmp.Or(strings.Join(texts, "; "), "version unknown")
}

func (s *slotReport) followers() string {
	var texts []string
	for _, replica := range s.Replicas {
		switch {
		case replica.Role == "leader" && replica.ID == s.Leader:
		case !replica.Heard:
			texts = append(texts, replica.ID+" (unreachable)")
		case replica.Role == replicas.RoleRejoining:
			texts = append(texts, replica.ID+" (rejoining)")
		default:
			texts = append(texts, fmt.Sprintf("%s (%d)", replica.ID, replica.Lag))
		}
	}
	return strings.Join(texts, ", ")
}

func healthy(yes bool) string {
	if yes {
		return "healthy"
	}
	return "UNHEALTHY"
}
