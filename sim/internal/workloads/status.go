package workloads

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/internal/workloads/identity"
	"chasqui/sim/scenario"
)

// ruleStatus: while clients fail or messages are stuck, "chasqui status" says so, and afterwards it does not.
const ruleStatus = "status-true"

const (
	// reportedWithin is how long a trouble may last until the status must tell it.
	reportedWithin = 10 * time.Second
	// quietWithin is how long the status may tell a trouble that has ended.
	quietWithin = time.Minute
	// statusPause is the time between two status checks. A host that has just started knows too little, so a single check
	// proves nothing.
	statusPause = 2 * time.Second
	// statusChecksMax bounds the status checks during a run, because each starts a program.
	statusChecksMax = 4
)

// statusOutput is what the rule reads of the status.
type statusOutput struct {
	Verdict  string
	Problems []cluster.Finding
	silent   bool // the exit code reports no problem
}

// healthyReport is a time in which the status has said twice that all is well. since is when a frontend has last
// started: the frontend knows nothing of earlier failures.
type healthyReport struct{ since, from, to time.Duration }

// Status compares "chasqui status" with the troubles that clients have.
type Status struct {
	harness.Base
	access *identity.Access

	healthyReports []healthyReport
}

// Attach asks to be told when a client has used a disabled key.
func (w *Status) Attach() { w.access.OnDisabled = append(w.access.OnDisabled, w.checkRefusedKey) }

// checksStatus reports whether the rule applies. Hosts give no notices while earlier versions take part.
func (w *Status) checksStatus() bool { return len(w.Cluster.Consoles) > 0 && w.Scenario.Versions == "" }

// askStatus runs the command. ok is false if it has printed no status.
func (w *Status) askStatus() (status statusOutput, ok bool) {
	end := w.Cluster.Admin().Run(w.Operator, []string{"status", "-o", "json"}, 0)
	status.silent = cluster.Succeeded(end)
	_, text, _ := strings.Cut("\n"+end.Said, "\n{\n")
	return status, json.NewDecoder(strings.NewReader("{"+text)).Decode(&status) == nil
}

// Watch has an operator look at the status when a trouble has lasted for a while. CheckIdle knows later
// whether the trouble has gone on.
func (w *Status) Watch() {
	if !w.checksStatus() {
		return
	}
	saysWell := func() bool {
		defer w.BeginTask(ruleStatus, "chasqui status").End()
		status, ok := w.askStatus()
		onlySetup := strings.HasSuffix(status.Verdict, " with the setup") // such as backups without a passphrase
		return !ok && status.silent || onlySetup || status.Verdict == "All is well" || status.Verdict == "All hosts are well"
	}
	w.Operator.Go("troubles", func() {
		starts, since := 0, time.Duration(0)
		restarted := func() bool {
			before := starts
			starts = 0
			for _, m := range w.Cluster.OfRole(scenario.RoleFrontend) {
				starts += int(m.Host.Incarnation())
			}
			// Requests above a limit fail now and then, which the status need not tell.
			anew := starts != before || w.access.Throttles
			if anew {
				since = w.Operator.Now()
			}
			return anew
		}
		for looks := 0; looks < statusChecksMax && !w.Clients.Drained(); w.Operator.Sleep(statusPause) {
			from := w.Operator.Now()
			if restarted() || from-since < reportedWithin || !w.Clients.InTrouble(from-reportedWithin) {
				continue
			}
			looks++
			w.Checked[ruleStatus]++
			if !saysWell() {
				w.Operator.Sleep(reportedWithin) // the cause may be another one by then
				continue
			}
			w.Operator.Sleep(statusPause)
			if saysWell() && !restarted() {
				w.healthyReports = append(w.healthyReports, healthyReport{since, from, w.Operator.Now()})
			}
		}
	})
}

// checkRefusedKey checks that the status names the disabled key that a client has just used.
func (w *Status) checkRefusedKey() {
	if !w.checksStatus() || len(w.Faults.Active) > 0 { // a frontend that is cut off cannot report
		return
	}
	w.Checked[ruleStatus]++
	for try := 1; ; try++ {
		status, _ := w.askStatus()
		if slices.ContainsFunc(status.Problems, w.isOfDisabledKey) {
			return
		}
		if try == identity.StatusTries {
			w.Violate(ruleStatus, fmt.Sprintf("a client has used a disabled key for %v, but the status says %q",
				identity.StatusTries*identity.RevokedTime, status.Verdict))
			return
		}
		w.access.UseDisabledKey()
	}
}

func (w *Status) isOfDisabledKey(f cluster.Finding) bool {
	return f.Code == "client-key-refused" && strings.HasSuffix(f.Subject, " "+w.Key().ID)
}

// CheckIdle compares what the status has said with the troubles that there were, and waits until it is quiet.
func (w *Status) CheckIdle() error {
	for _, well := range w.healthyReports {
		for _, trouble := range w.Clients.Troubles() {
			at := slices.IndexFunc(trouble.At, func(at time.Duration) bool { return at >= well.since })
			if last := trouble.At[len(trouble.At)-1]; at >= 0 && trouble.At[at] <= well.from-reportedWithin && last >= well.to {
				w.Violate(ruleStatus, fmt.Sprintf("%s fail from %v to %v, but from %v to %v the status says that all is well",
					trouble.What, trouble.At[at], last, well.from, well.to))
				return nil
			}
		}
	}
	if !w.checksStatus() || !w.Clients.Drained() || len(w.Faults.Active) > 0 {
		return nil
	}
	w.Checked[ruleStatus]++
	wrong, done := "no status was read", false
	err := w.Do(ruleStatus, "quiet", 2*quietWithin, func() {
		for until := w.Operator.Now() + quietWithin; !done; {
			late := w.Operator.Now() > until
			if status, ok := w.askStatus(); ok {
				wrong = w.staleFinding(status.Problems)
			}
			if done = wrong == "" || late; !done {
				w.Operator.Sleep(reportedWithin)
			}
		}
	}, nil)
	if err == nil && wrong != "" {
		w.Violate(ruleStatus, fmt.Sprintf("%v after the clients were done, %s", quietWithin, wrong))
	}
	return err
}

// staleFinding returns a finding about clients or messages whose cause has ended, or "". The keys stay disabled,
// and a move task that has failed is not started again.
func (w *Status) staleFinding(findings []cluster.Finding) string {
	for _, f := range findings {
		felt := f.Code == "sends-fail" || f.Code == "receives-fail" || f.Severity == "notice" && f.Code != "layout-unsafe"
		if f.Code == "alone-outdated" && slices.Contains(w.Scenario.Kinds(), scenario.Growth) {
			continue // the first machine does keep --alone
		}
		hadShortage := w.Injected[scenario.FullDisk] > 0 || w.Scenario.Topology.MaxMemory > 0
		if f.Code == "kept-erased" && hadShortage {
			continue // it reports a loss, and stays for an hour
		}
		if f.Code == "topic-kept" {
			continue // it stays until a replay, which no client requests
		}
		if f.Code == "dead-letter-queue-missing" && slices.Contains(w.Scenario.Features(), "episodes") {
			continue // an episode may end before it has replaced the queue that it has deleted
		}
		ofAdminTask := strings.Contains(f.Subject, taskMark) || strings.Contains(f.Subject, taskAccount)
		if felt && f.Subject != "move task" && !ofAdminTask && !w.provoked(f) && (w.Key == nil || !w.isOfDisabledKey(f)) {
			return fmt.Sprintf("the status still says %s %s: %s", f.Code, f.Subject, f.Text)
		}
	}
	return ""
}

// provoked reports whether a notice is about requests that clients make in order to be refused. These are rare, and
// such a notice stays for twice the time between two refusals.
func (w *Status) provoked(f cluster.Finding) bool {
	features := w.Scenario.Features()
	limits := slices.Contains(features, "limits") || slices.Contains(features, "largest-message") ||
		slices.Contains(features, "episodes")
	strangers := w.Scenario.Topology.Issuer || slices.Contains(features, "stray-webhooks")
	return limits && (f.Code == "client-refused" || f.Code == "client-throttled") ||
		w.Scenario.Topology.QueueRateFor > 0 && f.Code == "client-throttled" ||
		strangers && (f.Code == "client-refused" || f.Code == "client-denied")
}
