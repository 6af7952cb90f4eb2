// Package judge tests any service that implements the API of Amazon SQS, with the clients and the checkers of the
// simulator.
//
// Reading order: judge.go (the configuration), levels.go and steps.go (the requirements of each level), endpoint.go and
// client.go (the connection to the service), servers.go (services that the judge starts and injects faults into),
// probe.go (which features a service lacks), examination.go (the phases), report.go.
package judge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"
	"unicode"

	"chasqui/sim/outcome"
	"chasqui/sim/report"
)

// The exit codes of an examination without a verdict. [outcome.Verdict.ExitCode] has the others.
const (
	ExitUsage   = 1
	ExitUnable  = 5
	ExitHarness = 6
)

// Config says what is examined. Its fields are the flags of command judge, and errors name them as flags.
type Config struct {
	URL      string // where the service answers
	Run      string // a shell command that starts the service, instead of URL
	Level    int    // the level of the course, or 0 for a drawn workload
	Step     int    // the step of the level, or 0 for the whole level
	Seed     uint64
	Hosts    int            // how many hosts Run starts, or 0 for as many as the level needs
	Port     int            // the first port that is tried for the hosts
	Duration *time.Duration // how long messages are sent, or nil for the default
	Keep     string         // the folder for the files of runs
	JUnit    string         // the file for a JUnit report, or ""
	Output   string         // "text" or "json"
	Forged   bool           // some requests have a wrong signature
	Costs    bool           // endpoints of AWS are allowed
}

// How long messages may be sent.
const (
	durationUsual = 30 * time.Second
	durationMin   = 5 * time.Second
	durationMax   = 10 * time.Minute
)

// Judge examines a service and returns the exit code.
func (c *Config) Judge(ctx context.Context, stdout, stderr io.Writer) (int, error) {
	x, err := c.examination()
	if err != nil {
		return ExitUsage, err
	}
	x.progress = func(text string) { fmt.Fprintf(stderr, "judge: %s\n", text) }
	kept, mark, err := folder(c.Keep, x.name())
	if err != nil {
		return ExitUsage, err
	}
	defer mark.Close() // which ends the lock
	if c.JUnit != "" { // nothing is examined for a report that cannot be written
		if err := os.WriteFile(c.JUnit, nil, 0o666); err != nil {
			return ExitUsage, fmt.Errorf("--junit: %w", err)
		}
	}
	code, err := c.examine(ctx, stdout, x, kept)
	if err != nil && c.JUnit != "" {
		text, failed := junitFailure(x.title, err)
		if failed == nil {
			failed = os.WriteFile(c.JUnit, text, 0o666)
		}
		err = errors.Join(err, failed)
	}
	return code, err
}

// examine starts the service if it must, examines it, and shows the verdict.
func (c *Config) examine(ctx context.Context, stdout io.Writer, x *examination, kept string) (int, error) {
	if c.Run != "" {
		if err := c.serve(x, kept); err != nil {
			return ExitHarness, err
		}
		defer x.servers.stop()
	}
	if err := x.run(ctx); err != nil {
		switch {
		case ctx.Err() != nil: // whatever failed then
			return ExitHarness, errors.New("the run was interrupted")
		case errors.Is(err, errUnable):
			return ExitUnable, err
		}
		return ExitHarness, err
	}
	if err := c.show(stdout, x, kept); err != nil {
		return ExitHarness, err
	}
	return x.result.Verdict().ExitCode(), nil
}

// show keeps what an examination has shown and prints it.
func (c *Config) show(w io.Writer, x *examination, kept string) error {
	if err := report.Write(kept, x.result, c.Replay()); err != nil {
		return err
	}
	s := x.summarise(kept, c.Replay())
	if c.JUnit != "" {
		text, err := s.junit()
		if err == nil {
			err = os.WriteFile(c.JUnit, text, 0o666)
		}
		if err != nil {
			return fmt.Errorf("--junit: %w", err)
		}
	}
	if c.Output == "json" {
		return s.writeJSON(w)
	}
	if err := s.write(w); err != nil || c.Level == 0 {
		return err
	}
	_, err := fmt.Fprintln(w, stage{c.Level, c.Step}.advice(s.Verdict == outcome.Pass))
	return err
}

// examination returns what the configuration asks for.
func (c *Config) examination() (*examination, error) {
	if strings.ContainsFunc(c.Run+c.URL, unicode.IsControl) {
		return nil, errors.New("the command has more than one line: put it into a script")
	}
	x := &examination{seed: c.Seed, prefix: fmt.Sprintf("judge-%08x-", rand.Uint32()), client: &client{seed: c.Seed}}
	duration := durationUsual
	if c.Duration != nil {
		duration = *c.Duration
	}
	switch {
	case duration < durationMin || duration > durationMax:
		return nil, fmt.Errorf("--duration is %v, but must be from %v to %v", duration, durationMin, durationMax)
	case c.Port < 1 || c.Port >= 1<<16:
		return nil, fmt.Errorf("--port is %d, but must be from 1 to 65535", c.Port)
	case c.Level < 0 || c.Level > len(levels):
		return nil, fmt.Errorf("there is no level %d: the levels are 1 to %d", c.Level, len(levels))
	case c.Step != 0 && c.Level != steppedLevel:
		return nil, fmt.Errorf("--step needs --level %d, the only level that has steps", steppedLevel)
	case c.Step < 0 || c.Step > len(steps()):
		return nil, fmt.Errorf("there is no step %d: the steps are 1 to %d", c.Step, len(steps()))
	case c.Level > 0:
		x.level = levels[c.Level-1]
		if c.Step > 0 {
			x.level = steps()[c.Step-1]
		}
		x.title = fmt.Sprintf("%v, %s", stage{c.Level, c.Step}, x.level.title)
	default:
		x.level = level{duration: duration, plan: drawn(x.client.Random), faults: troubles, excused: approximate}
		x.title, x.missing = "Examination", slices.Clone(beyond)
	}
	x.client.lost = x.level.lost
	switch {
	case c.Run == "" && c.Hosts > 0:
		return nil, errors.New("--hosts works only with --run")
	case c.Run == "" && x.level.hosts > 0:
		return nil, fmt.Errorf(
			"at level %d the judge kills the service, so it must start it: use --run instead of --url", c.Level,
		)
	case c.Run != "":
		c.Hosts = cmp.Or(c.Hosts, x.level.hosts, 1)
	}
	if c.Hosts < 0 || c.Hosts > hostsMax || c.Hosts > 0 && c.Hosts < x.level.hosts {
		return nil, fmt.Errorf("--hosts is %d, but must be from %d to %d", c.Hosts, max(1, x.level.hosts), hostsMax)
	}
	if x.level.leaders.successor > 0 && c.Hosts != x.level.hosts { // a larger majority need not include the successor
		return nil, fmt.Errorf("--hosts is %d, but this step needs %d", c.Hosts, x.level.hosts)
	}
	var err error
	if x.client.endpoint, err = newEndpoint(cmp.Or(c.URL, "http://127.0.0.1"), c.Costs); err != nil {
		return nil, fmt.Errorf("--url: %w", err)
	}
	x.client.endpoint.key.Unforged = !c.Forged
	return x, nil
}

// serve starts the service and draws what will happen to it.
func (c *Config) serve(x *examination, dir string) (err error) {
	if x.servers, err = newServers(c.Run, dir, c.Hosts, c.Port, x.level.leaders); err != nil {
		return err
	}
	var names []string
	at := x.client.endpoint
	at.addresses = nil
	for _, h := range x.servers.hosts {
		names, at.addresses = append(names, h.name), append(at.addresses, h.address)
	}
	at.host = at.addresses[0]
	if x.level.faults != nil {
		x.faults = x.level.faults(x.client.Random("faults"), x.seed, names, x.level.duration)
	}
	return nil
}

// Replay is the command that asks the same again.
func (c *Config) Replay() string {
	command := "bin/judge"
	if c.URL != "" {
		command += " --url " + quoted(c.URL)
	}
	if c.Run != "" {
		command += " --run " + quoted(c.Run)
	}
	if c.Hosts > 1 {
		command += fmt.Sprintf(" --hosts %d", c.Hosts)
	}
	if c.Level > 0 {
		command += fmt.Sprintf(" --level %d", c.Level)
	}
	if c.Step > 0 {
		command += fmt.Sprintf(" --step %d", c.Step)
	}
	if c.Duration != nil {
		command += fmt.Sprintf(" --duration %v", *c.Duration)
	}
	if c.Forged {
		command += " --forged"
	}
	command += fmt.Sprintf(" --seed %d", c.Seed)
	if c.Costs { // its user must want that each time
		command += " # add --yes-this-costs-money"
	}
	return command
}

// quoted writes a word so that a shell takes it as it is.
func quoted(word string) string { return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'" }
