// Package status is the command "chasqui status". It queries the hosts of a cluster, passes their responses to package
// diagnosis, and prints the result as tables or as JSON. "chasqui check" (check.go) sends further queries (survey.go),
// and compares the responses with the checklist for production (checklist.go).
package status

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/localcluster"
	"chasqui/node/rpc"
)

// exitUnhealthy is the exit code if the cluster is unhealthy.
const exitUnhealthy cli.Reported = 1

// Command has the flags of "chasqui status".
type Command struct {
	cli.ClusterFlags `embed:""`
	Watch            bool          `help:"Refresh the output until Ctrl-C, on a terminal." short:"w"`
	Output           string        `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`
	Timeout          time.Duration `group:"connection" help:"How long to wait for each host." default:"2s"`

	hostsOnly bool // leaves out the questions about queues and stored settings
}

// Help is shown by chasqui status --help.
func (*Command) Help() string {
	return `Shows each problem, how long it has lasted, and what to do. The exit code is 1 if the cluster is unhealthy.
Notices about clients and subscribers do not change it. Neither do problems with the setup, such as data in memory, so
the command can be a container's health check. With -o json, each problem has a code for scripts and alerts.

Neither queues that need attention ("attention" in JSON) nor the age of the last backup ("backup") change the exit code.
The age is that of the newest backup that any machine could restore, and "backup_destinations" has each machine's
result. If hosts run with --backup-to, only the backups in their destinations count.

Stored settings that this version would reject are listed too ("outdated"). They keep working, and can be restored from
backups. With many queues, the full list may need a longer --timeout.

The warning that consumers delete messages too late clears about a minute after the last late delete. With slow
consumers, it can stay for up to six times the longest processing time.

Examples:

    chasqui status
    chasqui status --watch
    chasqui status --data /tmp/cluster -o json
    chasqui status --metadata 127.0.0.1:9351,127.0.0.1:9352,127.0.0.1:9353`
}

// Run asks every host of a cluster and shows the answers.
func (c *Command) Run(g *cli.Global) error {
	r, err := c.collect(g)
	if _, _, terminal := cli.TerminalSize(g.Stdout); err == nil && c.Watch && terminal && c.Output == "table" {
		r, err = c.watch(g, r)
	} else if err == nil {
		err = r.print(g.Stdout, c.Output)
	}
	if err == nil && !r.Healthy {
		return exitUnhealthy
	}
	return err
}

// collect queries every host of the cluster.
func (c *Command) collect(g *cli.Global) (*Report, error) {
	cluster, err := c.Connect(g, "status")
	if err != nil {
		return nil, err
	}
	host := cluster.Host
	defer host.Tasks.Stop()
	client := cluster.NewClient(metadata.MethodStatus, hoststatus.Method)
	defer client.Close()
	var hosts []hostReport
	for _, p := range cluster.Processes {
		hosts = append(hosts, hostReport{Role: p.Role, ID: p.ID, Zone: p.Zone, Address: p.Address, RPC: p.RPC, Admin: p.Admin,
			PID: p.PID, Restarts: p.Restarts})
	}
	r := newReport(host.Clock.Now(), hosts)
	service := metadata.NewClient(host, client, cluster.Metadata)
	cluster.AskWhoIsKnown(service.KnownKeys)
	if err := c.askMetadata(service, cluster.Metadata(), r); err != nil {
		return nil, err
	}
	c.askHosts(host, client, r)
	if len(cluster.Processes) > 0 {
		if err := c.addSkippedDeclarations(g, r); err != nil {
			return nil, err
		}
	}
	for i := range r.Hosts {
		if cluster.IsTiebreaker(r.Hosts[i].ID) {
			r.Hosts[i].Role = localcluster.Tiebreaker
		}
	}
	if r.Level > 0 && !c.Watch && !c.hostsOnly { // these queries are too expensive to repeat each second
		questions := []func(){func() { c.askQueues(host, client, service, r) }, func() { c.askSettings(host, service, r) }}
		host.Tasks.Each("ask-cluster", len(questions), func(i int) { questions[i]() })
	}
	r.conclude()
	return r, nil
}

// addSkippedDeclarations adds the changes that "chasqui up" has left out of its file of queues.
func (c *Command) addSkippedDeclarations(g *cli.Global, r *Report) error {
	var notices map[string]string
	text, err := cli.ReadFile(g, filepath.Join(c.Data, queues.SkippedFile))
	if err == nil {
		err = json.Unmarshal(text, &notices)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", queues.SkippedFile, err)
	}
	for _, subject := range slices.Sorted(maps.Keys(notices)) {
		r.diagnosis.AddProblems("up", health.Problem{
			Code: health.DeclarationSkipped, Subject: subject, Text: notices[subject], Age: diagnosis.UnknownAge,
		})
	}
	return nil
}

// askMetadata adds the status from the metadata hosts, which with --metadata also provides the list of hosts. It
// returns an error only if this program is too old for the cluster.
func (c *Command) askMetadata(service *metadata.Client, addresses []string, r *Report) error {
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	defer cancel()
	status, err := service.Status(ctx)
	if errors.Is(err, rpc.ErrTooOld) {
		return cli.Failed(err)
	}
	if err != nil {
		r.diagnosis.AddFinding(metadataUnreachable(err))
		if r.Hosts == nil {
			for _, address := range addresses {
				r.Hosts = append(r.Hosts, hostReport{Role: localcluster.Metadata, Address: address, RPC: address})
			}
		}
		return nil
	}
	r.Served, r.status = diagnosis.Served(status), status
	r.Queues, r.Level, r.LevelNote = status.Queues, status.Level, status.LevelNote
	r.addBackups(status)
	r.addMembers(status.Members)
	r.addSlots(status.Slots)
	r.Placement = status.Placement
	if r.Hosts == nil {
		r.addHosts(status)
	}
	r.addEdge(status.Edge)
	r.addVitals(status)
	r.diagnosis.AddStatus(status)
	for i := range status.Cells {
		if cell := &status.Cells[i]; cell.State != catalog.CellRemoved {
			r.Cells = append(r.Cells, cellReport{ID: cell.ID, State: cell.State.String(), Partitions: cell.Partitions,
				Used: cell.Utilization.Percent, MostUsed: cell.Utilization.Resource})
		}
	}
	return nil
}

func metadataUnreachable(err error) diagnosis.Finding {
	const code = health.MetadataUnreachable
	f := diagnosis.Finding{Code: code, Severity: code.Severity(), Remedy: code.Remedy(),
		Text: "no metadata host responds: " + rpc.Reason(err)}
	if _, unresolved := errors.AsType[*net.DNSError](err); unresolved {
		f.Text = "the hosts may be serving, but this command cannot resolve the name of any metadata host: " + rpc.Reason(err)
		f.Remedy = health.NameUnresolved.Remedy()
	}
	return f
}

// askHosts queries the health of all hosts concurrently.
func (c *Command) askHosts(host node.Host, client *rpc.Client, r *Report) {
	problems := make([][]health.Problem, len(r.Hosts))
	host.Tasks.Each("ask-host", len(r.Hosts), func(i int) {
		line := &r.Hosts[i]
		if line.RPC == "" {
			return // known by its heartbeats
		}
		ctx, cancel := context.WithTimeout(host.Tasks.Context(), c.Timeout)
		defer cancel()
		problems[i] = line.recordAnswer(hoststatus.Ask(ctx, client, line.RPC))
	})
	for i, line := range r.Hosts {
		r.diagnosis.AddProblems(line.ID, problems[i]...)
		if line.Answers {
			r.diagnosis.AddAnswer(line.ID)
		}
	}
}

// recordAnswer stores the answer of a host and returns the host's problems. An answer with another ID comes from
// another process, so the expected host counts as down.
func (h *hostReport) recordAnswer(status hoststatus.Status, err error) []health.Problem {
	problem := func(code health.Code) []health.Problem {
		return []health.Problem{{Code: code, Subject: cmp.Or(h.ID, h.RPC), Text: h.Detail, Age: diagnosis.UnknownAge}}
	}
	var lookup *net.DNSError
	switch {
	case errors.As(err, &lookup):
		h.Reason = rpc.Reason(err)
		h.Detail = "the DNS lookup of its name fails on the machine that runs this command: " + h.Reason
		return problem(health.NameUnresolved)
	case err != nil:
		h.Reason = rpc.Reason(err)
		h.Detail = "no answer: " + h.Reason
		return problem(health.HostDown)
	case h.ID != "" && status.ID != h.ID:
		h.Detail = fmt.Sprintf("a different host responds: %s %q", status.Role, status.ID)
		return problem(health.HostDown)
	}
	h.Answers = true
	h.ID, h.PID, h.Healthy, h.Detail = status.ID, status.PID, status.Healthy, status.Detail
	h.Admin = cmp.Or(status.Admin, h.Admin)
	if !h.Healthy {
		return append(problem(health.NotReady), status.Problems...)
	}
	return status.Problems
}
