package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/hostsetup"
	"chasqui/node/health"
	"chasqui/node/localcluster"
	"chasqui/node/rpc"
)

// checklist has the rows of docs/production.md. A finding with one of the codes fails a check.
var checklist = []struct {
	name  string
	judge func(*survey) Check
	codes []health.Code
}{
	{"health", (*survey).checkHealth, nil},
	{"copies", (*survey).checkCopies, []health.Code{health.AloneOutdated, health.MachineShared}},
	{"zones", (*survey).checkZones, nil},
	{"tls", (*survey).checkTLS, []health.Code{health.CertificateEnded, health.CertificateEnds, health.CertificateRefused}},
	{"access", (*survey).checkAccess, nil},
	{"root-key", (*survey).checkRootKey, nil},
	{"keyring", (*survey).checkKeyring, []health.Code{health.KeyringFileLost, health.MessagesLocked}},
	{"backups", (*survey).checkBackups, []health.Code{health.BackupFails, health.BackupLost, health.BackupSameDisk}},
	{"disks", (*survey).checkDisks,
		[]health.Code{health.DiskFull, health.DiskLow, health.SyncSlow, health.ReadsFail, health.SnapshotFails,
			health.FilesLost, health.DataVolatile}},
	{"clocks", (*survey).checkClocks, []health.Code{health.ClockOffset, health.TimeAhead, health.ExpiryPostponed}},
	{"open-files", (*survey).checkOpenFiles, []health.Code{health.ConnectionsFull, health.ConnectionsLow}},
	{"dead-letters", (*survey).checkDeadLetters, []health.Code{health.TopicLost}},
	{"alerts", (*survey).checkAlerts, nil},
	{"size", byHand("run chasqui bench with messages like yours, and see docs/sizing.md"),
		[]health.Code{health.MemoryFull, health.MemoryLow, health.CellsFull, health.CapNear, health.CapReached}},
	{"endpoint", byHand("with several machines, give clients one endpoint that fails over (docs/cluster.md)"), nil},
	{"ports", byHand("allow only your own network to reach the --cluster and --admin ports"), nil},
	{"consumers", byHand("run your consumers' tests with chasqui exam"), nil},
	{"replay", byHand("set ChasquiKeepDeleted on the queues whose messages a bad deploy must not destroy"),
		[]health.Code{health.KeptErased}},
	{"failures", byHand("kill a machine under load, restart all machines one at a time, and restore a backup"), nil},
}

const (
	// meanSyncMax is beyond a local SSD. Every acknowledged message waits for a sync.
	meanSyncMax = 10 * time.Millisecond
	// clockDifferenceMax is the limit of the alert ClockOffset.
	clockDifferenceMax = 250 * time.Millisecond
	// openFilesMin lets about 2,000 receives wait at a machine of "serve".
	openFilesMin = 16384
	// scrapeAgeMax is the age at which Prometheus takes a series for stale.
	scrapeAgeMax = 5 * time.Minute
)

func good(text string) Check           { return Check{Result: fine, Text: text} }
func todo(text, remedy string) Check   { return Check{Result: toDo, Text: text, Remedy: remedy} }
func unseen(text, remedy string) Check { return Check{Result: notSeen, Text: text, Remedy: remedy} }

func byHand(text string) func(*survey) Check {
	return func(*survey) Check { return unseen(text, "") }
}

func unanswered(err error) Check {
	check := Check{Result: notSeen, Text: "no answer (" + rpc.Reason(err) + ")", Unanswered: true}
	if errors.Is(err, context.DeadlineExceeded) {
		check.Text = "no answer within --timeout"
	}
	return check
}

// worst judges each host. It returns the most urgent result with all hosts that share it, or otherwise if all are fine.
func worst(hosts []surveyedHost, otherwise Check, judge func(*surveyedHost) Check) Check {
	urgency := func(c Check) int {
		return slices.Index([]bool{c.Result == toDo, c.Unanswered, c.Result == notSeen, true}, true)
	}
	found, ids := good(""), []string(nil)
	for i := range hosts {
		switch check := judge(&hosts[i]); {
		case urgency(check) < urgency(found):
			found, ids = check, []string{hosts[i].id}
		case check.Text == found.Text:
			ids = append(ids, hosts[i].id)
		}
	}
	switch {
	case len(hosts) == 0:
		return unanswered(errors.New("no frontend is known"))
	case found.Result == fine:
		return otherwise
	}
	return found.about(ids)
}

// bySetup is worst for a judgement that needs the setup of each host.
func bySetup(hosts []surveyedHost, otherwise Check, judge func(*surveyedHost) Check) Check {
	return worst(hosts, otherwise, func(h *surveyedHost) Check {
		if h.err != nil {
			return unanswered(h.err)
		}
		return judge(h)
	})
}

// todoIf returns something to do if a condition holds.
func todoIf(wrong bool, text, remedy string) Check {
	if wrong {
		return todo(text, remedy)
	}
	return good("")
}

func (s *survey) frontends() []surveyedHost {
	return slices.DeleteFunc(slices.Clone(s.hosts), func(h surveyedHost) bool { return !h.isFrontend })
}

func (s *survey) checkHealth() Check {
	if check, found := s.finding(health.Code.Unhealthy); found {
		return check
	}
	// These leave the exit code of "chasqui status" at 0, and belong to no other check.
	others := []health.Code{health.WritesLost, health.CatalogRewound, health.HostRestarts}
	if check, found := s.finding(func(code health.Code) bool { return slices.Contains(others, code) }); found {
		return check
	}
	return good("all hosts are healthy; chasqui status also examines the queues and their clients")
}

func (s *survey) checkCopies() Check {
	isLastFrontend := func(h hostReport) bool { return s.status.IsLastFrontend(h.ID) }
	switch text := "the cluster " + s.Survives.Text; {
	case !s.Survives.Host && !s.Healthy:
		return todo(text, "Fix what chasqui status reports.")
	case !s.Survives.Host || s.status.SharedMachine() != "":
		return todo(text, "Use three machines (docs/cluster.md), or rely on backups and add --skip copies.")
	case len(s.frontends()) == 0 || s.status.FrontendsShareMachine() || slices.ContainsFunc(s.Hosts, isLastFrontend):
		return todo(text, "Run frontends on at least two machines.")
	case !s.Survives.Machine:
		return unseen(text, "Make sure that each host has a machine of its own.")
	}
	return good("the cluster survives the loss of any one machine; virtual machines must be on separate servers")
}

func (s *survey) checkZones() Check {
	if len(s.zones()) < 2 {
		return good("--zone names no second data center, so keep the backups at another site")
	}
	if check, found := s.finding(func(code health.Code) bool { return code == health.LayoutUnsafe }); found {
		return check
	}
	if !s.Survives.Zone {
		return todo("the cluster "+s.Survives.Text, "Fix what chasqui status reports, and give each host its --zone.")
	}
	if s.status.SharedMachine() != "" {
		return todo("the cluster "+s.Survives.Text, "Give each host the --zone in which its machine really is.")
	}
	for zone, ids := range s.zones() { // at most one zone has all frontends
		if all := s.frontends(); len(all) > 0 && !slices.ContainsFunc(all, func(h surveyedHost) bool {
			return !slices.Contains(ids, h.id)
		}) {
			return todo("all frontends are in the data center "+zone, "Run a frontend in another data center.")
		}
	}
	return good("the cluster survives the loss of any one data center")
}

func (s *survey) checkTLS() Check {
	if s.plainCluster {
		return todo("traffic between hosts is not encrypted or authenticated",
			"Give them keys instead of --plain-cluster (docs/single-roles.md).")
	}
	ownProxy := slices.ContainsFunc(s.hosts, func(h surveyedHost) bool { return h.role == localcluster.TLS })
	// Only a proxy that responds can report that its certificate expires.
	examined := slices.DeleteFunc(slices.Clone(s.hosts), func(h surveyedHost) bool {
		isSilentProxy := h.role == localcluster.TLS && h.err != nil
		return !h.isFrontend && !isSilentProxy
	})
	return bySetup(examined, good("clients and hosts use TLS"), func(h *surveyedHost) Check {
		switch https := strings.HasPrefix(h.Endpoint, "https://"); {
		case https && (h.Plain == "" || ownProxy && cli.IsLoopback(h.Plain)):
			return checkConsoleTLS(h.Console)
		case h.Console == hostsetup.TransportPlain && (https || h.Plain == ""):
			return checkConsoleTLS(h.Console)
		case https || h.Plain == "" || h.BehindHTTPProxy:
			return unseen("TLS depends on a proxy in front of the frontends",
				"Make the proxy accept only TLS, and allow only the proxy to reach the frontends.")
		}
		return todo("clients are served over plain HTTP", "Set --certificate and --certificate-key (docs/security/tls.md).")
	})
}

// checkConsoleTLS judges how browsers reach the web console of a frontend whose clients use TLS.
func checkConsoleTLS(transport hostsetup.Transport) Check {
	switch transport {
	case hostsetup.TransportLocal, hostsetup.TransportTLS:
		return good("")
	case hostsetup.TransportProxy:
		return unseen("TLS for the web console depends on a proxy in front of the frontends",
			"Make the proxy accept only TLS, and allow only the proxy to reach the --admin address.")
	default:
		return todo("the web console is served to other machines over plain HTTP",
			"Set --certificate, or --console-certificate for a single frontend, or give --admin a loopback address "+
				"(docs/security/tls.md).")
	}
}

func (s *survey) checkAccess() Check {
	check := bySetup(s.frontends(), good("requests need a key, and the hosts have seen no root key in the last hour"),
		func(h *surveyedHost) Check {
			return todoIf(!h.NeedsKey, "any access key is accepted", "Give each application a key, and then set --auth on.")
		})
	switch {
	case check.Result == toDo:
	case len(s.rootPrograms.names) > 0:
		return todo("a root key has sent or received messages in the last hour",
			"Give each application its own user, policy and key (chasqui user --help).").about(s.rootPrograms.names)
	case s.rootPrograms.err != nil:
		return unanswered(s.rootPrograms.err)
	}
	return check
}

func (s *survey) checkRootKey() Check {
	const remedy = "Move the file to a safe place."
	check := bySetup(s.hosts, good("no data directory contains the file root-key"), func(h *surveyedHost) Check {
		return todoIf(h.RootKeyFile, "the file root-key is still in the data directory of these hosts", remedy)
	})
	if s.rootKeyHere && check.Result != toDo {
		return todo("the file root-key is still in the data directory", remedy).about([]string{s.flags.Data})
	}
	return check
}

func (s *survey) checkDisks() Check {
	var slowest time.Duration
	for i := range s.hosts {
		slowest = max(slowest, s.hosts[i].MeanSync)
	}
	text := fmt.Sprintf("fsyncs take up to %.1f ms on average", slowest.Seconds()*1000)
	return bySetup(s.hosts, good("all disks have free space, and "+text), func(h *surveyedHost) Check {
		return todoIf(h.MeanSync > meanSyncMax, text, "Use local SSDs: every acknowledged message waits for an fsync.")
	})
}

// checkClocks bounds the difference of each pair of clocks. The clock of this machine cancels out.
func (s *survey) checkClocks() Check {
	const remedy = "Run a time service, such as chrony, on each machine."
	answered := slices.DeleteFunc(slices.Clone(s.hosts), func(h surveyedHost) bool { return h.err != nil })
	machines := map[string]bool{}
	var most time.Duration
	for _, a := range answered {
		machine, _, _ := net.SplitHostPort(a.address) // the address has worked
		machines[cmp.Or(a.bootID, machine)] = true
		for _, b := range answered {
			if least := a.Now.Sub(a.answered) - b.Now.Sub(b.asked); least > clockDifferenceMax {
				return todo(fmt.Sprintf("the clock of %s is %v ahead of the clock of %s", a.id,
					least.Round(10*time.Millisecond), b.id), remedy)
			}
			most = max(most, a.Now.Sub(a.asked)-b.Now.Sub(b.answered))
		}
	}
	check := good(fmt.Sprintf("the clocks differ by at most %v", clockDifferenceMax))
	if len(machines) < 2 {
		check = unseen("a single machine has no other clock to compare with", remedy)
	} else if most > clockDifferenceMax {
		check = unseen("the responses took too long to compare the clocks", "Run the command on a machine of the cluster.")
	}
	return bySetup(s.hosts, check, func(*surveyedHost) Check { return good("") })
}

func (s *survey) checkOpenFiles() Check {
	return bySetup(s.hosts, good(fmt.Sprintf("each host can open at least %d files", openFilesMin)),
		func(h *surveyedHost) Check {
			return todoIf(h.OpenFilesMax > 0 && h.OpenFilesMax < openFilesMin,
				fmt.Sprintf("the open file limit is below %d", openFilesMin),
				"Raise the hard limit (ulimit -Hn, LimitNOFILE), and restart the hosts one at a time.")
		})
}

func (s *survey) checkDeadLetters() Check {
	switch {
	case s.unguarded.err != nil:
		return unanswered(s.unguarded.err)
	case len(s.unguarded.names) > 0:
		return todo("queues without a dead-letter queue",
			"Run chasqui queue set QUEUE --dlq DEAD-LETTER-QUEUE --max-receives 5 for each.").about(s.unguarded.names)
	}
	return good("no queue lacks a dead-letter queue")
}

func (s *survey) checkAlerts() Check {
	return bySetup(s.hosts, good("the metrics of all hosts are scraped; test that an alert reaches you"),
		func(h *surveyedHost) Check {
			return todoIf(h.Now.Sub(h.Scraped) > scrapeAgeMax,
				"nothing has scraped the metrics in the last "+cli.ShortDuration(scrapeAgeMax),
				"Give each host an --admin address, and set up Prometheus (docs/monitoring.md).")
		})
}
