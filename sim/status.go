package sim

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"chasqui/sim/scenario"
)

// ruleStatus: while clients fail or messages stand still, "chasqui status" says so, and afterwards it does not.
const ruleStatus = "status-true"

const (
	// toldWithin is how long a trouble may last until the status must tell it.
	toldWithin = 10 * time.Second
	// quietWithin is how long the status may tell a trouble that has ended.
	quietWithin = time.Minute
	// statusPause is the time between two looks at the status. A host that has just started knows too little, so one
	// look proves nothing.
	statusPause = 2 * time.Second
	// statusLooksMax bounds the looks during a run, because each starts a program.
	statusLooksMax = 4
	// statusTries is how often a disabled key is used for a while, until the status must name it.
	statusTries = 3
)

// statusSays is what the rule reads of the status.
type statusSays struct {
	Verdict  string
	Problems []finding
	silent   bool // the exit code reports no problem
}

type finding struct{ Code, Severity, Subject, Text string }

// healthyReport is a time in which the status has said twice that all is well. since is when a frontend has last
// started: the frontend knows nothing of earlier failures.
type healthyReport struct{ since, from, to time.Duration }

// checksStatus reports whether the rule applies. Hosts give no notices while earlier versions take part.
func (r *run) checksStatus() bool { return len(r.consoles) > 0 && r.scenario.Versions == "" }

// askStatus runs the command. ok is false if it has printed no status.
func (r *run) askStatus() (status statusSays, ok bool) {
	end := r.consoles[len(r.consoles)-1].Run(r.operator, []string{"status", "-o", "json"}, 0)
	status.silent = end.Exited && end.Code == exitStopped
	_, text, _ := strings.Cut("\n"+end.Said, "\n{\n")
	return status, json.NewDecoder(strings.NewReader("{"+text)).Decode(&status) == nil
}

// monitorStatus has an operator look at the status when a trouble has lasted for a while. checkStatus knows later
// whether the trouble has gone on.
func (r *run) monitorStatus() {
	if !r.checksStatus() {
		return
	}
	saysWell := func() bool {
		status, ok := r.askStatus()
		return !ok && status.silent || status.Verdict == "All is well" || status.Verdict == "All hosts are well"
	}
	r.operator.Go("troubles", func() {
		starts, since := 0, time.Duration(0)
		restarted := func() bool {
			before := starts
			starts = 0
			for _, m := range r.ofRole(scenario.RoleFrontend) {
				starts += int(m.host.Incarnation())
			}
			// Requests above a limit fail now and then, which the status need not tell.
			anew := starts != before || r.throttles
			if anew {
				since = r.operator.Now()
			}
			return anew
		}
		for looks := 0; looks < statusLooksMax && !r.workload.Drained(); r.operator.Sleep(statusPause) {
			from := r.operator.Now()
			if restarted() || from-since < toldWithin || !r.workload.InTrouble(from-toldWithin) {
				continue
			}
			looks++
			r.checked[ruleStatus]++
			if !saysWell() {
				r.operator.Sleep(toldWithin) // the cause may be another one by then
				continue
			}
			r.operator.Sleep(statusPause)
			if saysWell() && !restarted() {
				r.healthyReports = append(r.healthyReports, healthyReport{since, from, r.operator.Now()})
			}
		}
	})
}

// checkRefusedKey looks whether the status names the disabled key that a client has just used.
func (r *run) checkRefusedKey() {
	if !r.checksStatus() || len(r.active) > 0 { // a frontend that is cut off cannot report
		return
	}
	r.checked[ruleStatus]++
	for try := 1; ; try++ {
		status, _ := r.askStatus()
		if slices.ContainsFunc(status.Problems, r.isOfDisabledKey) {
			return
		}
		if try == statusTries {
			r.reportViolation(ruleStatus, fmt.Sprintf("a client has used a disabled key for %v, and the status says %q",
				statusTries*revokedTime, status.Verdict))
			return
		}
		r.useDisabledKey()
	}
}

func (r *run) isOfDisabledKey(f finding) bool {
	return f.Code == "client-key-refused" && strings.HasSuffix(f.Subject, " "+r.key().ID)
}

// checkStatus compares what the status has said with the troubles that there were, and waits until it is quiet.
func (r *run) checkStatus() error {
	for _, well := range r.healthyReports {
		for _, trouble := range r.workload.Troubles() {
			at := slices.IndexFunc(trouble.At, func(at time.Duration) bool { return at >= well.since })
			if last := trouble.At[len(trouble.At)-1]; at >= 0 && trouble.At[at] <= well.from-toldWithin && last >= well.to {
				r.reportViolation(ruleStatus, fmt.Sprintf("%s fail from %v to %v, and from %v to %v the status says that all "+
					"is well", trouble.What, trouble.At[at], last, well.from, well.to))
				return nil
			}
		}
	}
	if !r.checksStatus() || !r.workload.Drained() || len(r.active) > 0 {
		return nil
	}
	r.checked[ruleStatus]++
	wrong, done := "no status was read", false
	r.operator.Go("quiet", func() {
		for until := r.operator.Now() + quietWithin; !done; {
			late := r.operator.Now() > until
			if status, ok := r.askStatus(); ok {
				wrong = r.noiseIn(status.Problems)
			}
			if done = wrong == "" || late; !done {
				r.operator.Sleep(toldWithin)
			}
		}
	})
	err := r.world.Run(r.world.Now()+2*quietWithin, func() bool { return done })
	if err == nil && wrong != "" {
		r.reportViolation(ruleStatus, fmt.Sprintf("%v after the clients were done, %s", quietWithin, wrong))
	}
	return err
}

// noiseIn returns a finding about clients or messages whose cause has ended, or "". The keys stay disabled,
// and a move task that has failed is not started again.
func (r *run) noiseIn(findings []finding) string {
	for _, f := range findings {
		felt := f.Code == "sends-fail" || f.Code == "receives-fail" || f.Severity == "notice"
		ofErrand := strings.Contains(f.Subject, errandMark) || strings.Contains(f.Subject, errandAccount)
		if felt && f.Subject != "move task" && !ofErrand && !r.provoked(f) && (r.key == nil || !r.isOfDisabledKey(f)) {
			return fmt.Sprintf("the status still says %s %s: %s", f.Code, f.Subject, f.Text)
		}
	}
	return ""
}

// provoked reports whether a notice is about requests that clients make in order to be refused. These are rare, and
// such a notice stays for twice the time between two refusals.
func (r *run) provoked(f finding) bool {
	features := r.scenario.Features()
	limits := slices.Contains(features, "limits") || slices.Contains(features, "largest-message") ||
		slices.Contains(features, "episodes")
	strangers := r.issuer != nil || slices.Contains(features, "stray-webhooks")
	return limits && (f.Code == "client-refused" || f.Code == "client-throttled") ||
		r.scenario.Topology.QueueRateFor > 0 && f.Code == "client-throttled" ||
		strangers && (f.Code == "client-refused" || f.Code == "client-denied")
}
