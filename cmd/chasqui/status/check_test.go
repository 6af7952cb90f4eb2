package status

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/backend/backup"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/hostsetup"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/hoststatus"
	"chasqui/node/level"
	"chasqui/node/localcluster"
	"chasqui/node/replicas"
)

// checked changes the survey of three flawless machines in three zones, and returns the checks by name.
func checked(change func(*survey)) (checks map[string]Check, exit error) {
	now := time.Unix(1_800_000_000, 0)
	s := &survey{Report: newReport(now, nil), flags: &CheckCommand{KeyringCopy: "copy", BackupAge: 36 * time.Hour}}
	s.Level, s.Backup = level.Newest, &Backup{Began: now.Add(-35 * time.Hour), Watched: true}
	s.keyringCopy = testedCopy{decryptsCatalog: true, latestBackup: keysPresent}
	s.status = &metadata.Status{Slots: make([]metadata.SlotStatus, 1)}
	slot := &s.status.Slots[0]
	for _, id := range []string{"a", "b", "c"} {
		s.Hosts = append(s.Hosts, hostReport{ID: id, Answers: true})
		s.status.Backends = append(s.status.Backends, metadata.BackendStatus{Registration: metadata.RegistrationAccepted,
			Host:   catalog.Host{ID: id, Zone: "zone-" + id, Address: id + ":1"},
			Vitals: hoststatus.Vitals{Level: level.Newest, JournalBytes: 1, BootID: id}})
		s.status.Edge = append(s.status.Edge, metadata.EdgeView{EdgeInfo: metadata.EdgeInfo{Role: "frontend", ID: id}})
		slot.Replicas = append(slot.Replicas,
			metadata.ReplicaStatus{HostID: id, Reported: true, Group: replicas.Status{HostID: id}})
		s.hosts = append(s.hosts, surveyedHost{id: id, address: id + ":1", isFrontend: true, keyIsCopied: true,
			asked: now.Add(time.Hour), answered: now.Add(time.Hour), // the operator's clock is wrong
			Setup: hostsetup.Setup{Now: now, Scraped: now.Add(-scrapeAgeMax), OpenFilesMax: openFilesMin,
				MeanSync: meanSyncMax, Frontend: hostsetup.Frontend{Endpoint: "https://a", NeedsKey: true, HasKeyring: true,
					Console: hostsetup.TransportTLS}}})
	}
	slot.Replicas[0].Group = replicas.Status{HostID: "a", Role: replicas.RoleLeader,
		Configuration: replicas.Configuration{Voters: []replicas.MemberName{"a", "b", "c"}},
		Followers:     []replicas.FollowerStatus{{ID: "b", Match: 1}, {ID: "c", Match: 1}}}
	change(s)
	s.addVitals(s.status)
	s.diagnosis.AddStatus(s.status)
	s.conclude()
	report, checks := s.judge(), map[string]Check{}
	for _, check := range report.Checks {
		checks[check.Name] = check
	}
	return checks, report.exit()
}

func TestThePageHasTheChecksOfTheCommand(t *testing.T) {
	page, err := os.ReadFile("../../../docs/production.md")
	require.NoError(t, err)
	rows := regexp.MustCompile("(?m)^\\| `([a-z-]+)` \\|.*\\| (.*) \\|$").FindAllStringSubmatch(string(page), -1)
	require.Len(t, rows, len(checklist))
	checks, exit := checked(func(*survey) {})
	require.NoError(t, exit)
	limits := map[string]string{"disks": fmt.Sprint(meanSyncMax.Milliseconds(), " ms"),
		"clocks": fmt.Sprint(clockDifferenceMax.Seconds(), " s"), "open-files": fmt.Sprint(openFilesMin),
		"alerts": fmt.Sprint(scrapeAgeMax.Minutes(), " minutes")}
	for i, row := range rows {
		name, sees, want := row[1], row[2], fine
		if strings.HasPrefix(sees, "nothing") {
			want = notSeen
		}
		assert.Equal(t, checklist[i].name, name)
		assert.Equal(t, want, checks[name].Result, name)
		assert.Contains(t, strings.ReplaceAll(sees, ",", ""), limits[name])
	}
}

func TestEachCheckTurnsBad(t *testing.T) {
	type testCase struct {
		name, result, says string
		change             func(*survey)
	}
	finds := func(code health.Code) func(*survey) {
		return func(s *survey) { s.diagnosis.AddProblems("b", health.Problem{Code: code, Subject: "b"}) }
	}
	inspects := func(found backup.Inspection) func(*survey) {
		return func(s *survey) { s.backups = &inspectedBackups{Inspection: &found} }
	}
	cases := []testCase{
		{"health", toDo, "host-down (b)", finds(health.HostDown)},
		{"health", fine, "", finds(health.ClientDenied)},
		{"copies", toDo, "c is not responding", func(s *survey) { s.Hosts[2].Answers = false }},
		{"health", toDo, "writes-lost", finds(health.WritesLost)},
		{"health", toDo, "host-restarts", finds(health.HostRestarts)},
		{"health", fine, "", func(s *survey) {
			s.flags.Skip = []string{"disks"}
			finds(health.DataVolatile)(s)
		}},
		{"copies", toDo, "it runs a, b", func(s *survey) { s.status.Backends[1].Host.Address = "a:2" }},
		{"copies", toDo, "it runs a, b", func(s *survey) { s.status.Backends[1].Vitals.BootID = "a" }},
		{"copies", toDo, "share the machine ::1", func(s *survey) {
			s.status.Backends[0].Host.Address, s.status.Backends[1].Vitals.BootID = "[::1]:1", "a"
		}},
		{"copies", toDo, "all frontends share", func(s *survey) {
			for i := range s.status.Edge {
				s.status.Edge[i].Vitals.BootID = "a"
			}
		}},
		{"copies", notSeen, "unknown whether c", func(s *survey) { s.status.Backends[2].Vitals.BootID = "" }},
		{"zones", toDo, "share the machine a", func(s *survey) { s.status.Backends[1].Vitals.BootID = "a" }},
		{"clocks", notSeen, "a single machine", func(s *survey) {
			for i := range s.hosts {
				s.hosts[i].bootID = "a"
			}
		}},
		{"copies", toDo, "only a serves", func(s *survey) { s.status.Edge = s.status.Edge[:1] }},
		{"zones", toDo, "zone-a would stop", func(s *survey) { s.status.Backends[1].Host.Zone = "zone-a" }},
		{"zones", toDo, "of b is unknown", func(s *survey) { s.status.Backends[1].Host.Zone = "local" }},
		{"zones", toDo, "all frontends are in", func(s *survey) { s.hosts = s.hosts[:1] }},
		{"tls", notSeen, "no answer", func(s *survey) {
			s.hosts = append(s.hosts, surveyedHost{id: "tls-1", role: localcluster.TLS, err: os.ErrClosed})
		}},
		{"tls", toDo, "traffic between hosts", func(s *survey) { s.plainCluster = true }},
		{"tls", toDo, "HTTP: b", func(s *survey) { s.hosts[1].Endpoint, s.hosts[1].Plain = "http://b", "b:2" }},
		{"tls", notSeen, "proxy", func(s *survey) { s.hosts[1].Plain = "b:2" }},
		{"tls", notSeen, "proxy", func(s *survey) { s.hosts[1].Plain = "127.0.0.1:2" }},
		{"tls", fine, "", func(s *survey) { s.hosts[1].Plain, s.hosts[2].role = "127.0.0.1:2", "tls" }},
		{"tls", fine, "", func(s *survey) { s.hosts[2].isFrontend, s.hosts[2].Frontend = false, hostsetup.Frontend{} }},
		{"tls", toDo, "console", func(s *survey) { s.hosts[1].Console = hostsetup.TransportPlain }},
		{"tls", notSeen, "console", func(s *survey) { s.hosts[1].Console = hostsetup.TransportProxy }},
		{"access", toDo, "accepted: b", func(s *survey) { s.hosts[1].NeedsKey, s.hosts[0].err = false, os.ErrClosed }},
		{"access", toDo, "KEY", func(s *survey) { s.rootPrograms = listing{[]string{"KEY"}, os.ErrClosed} }},
		{"access", notSeen, "no answer", func(s *survey) { s.rootPrograms.err = os.ErrClosed }},
		{"root-key", toDo, ": c", func(s *survey) { s.hosts[2].RootKeyFile = true }},
		{"root-key", toDo, "", func(s *survey) { s.rootKeyHere = true }},
		{"keyring", toDo, "lacks the key", func(s *survey) { s.hosts[2].keyIsCopied = false }},
		{"keyring", toDo, "a new backup", func(s *survey) { s.keyringCopy.decryptsCatalog = false }},
		{"keyring", toDo, "latest backup", func(s *survey) { s.keyringCopy.latestBackup = keysMissing }},
		{"keyring", notSeen, "not recorded", func(s *survey) { s.keyringCopy.latestBackup = keysNotRecorded }},
		{"keyring", notSeen, "--timeout", func(s *survey) { s.keyringCopy.err = context.DeadlineExceeded }},
		{"keyring", toDo, "not encrypted", func(s *survey) { s.hosts[2].HasKeyring = false }},
		{"keyring", notSeen, "elsewhere", func(s *survey) { s.flags.KeyringCopy = "" }},
		{"keyring", notSeen, "no answer", func(s *survey) { s.hosts[2].keyErr = os.ErrClosed }},
		{"keyring", notSeen, "no frontend", func(s *survey) { s.hosts = nil }},
		{"backups", toDo, "no completed backup", func(s *survey) { s.Backup = nil }},
		{"backups", toDo, "began", func(s *survey) { s.flags.BackupAge = 34 * time.Hour }},
		{"backups", notSeen, "still exists", func(s *survey) { s.Backup.Watched = false }},
		{"backups", toDo, "from /b would fail: empty", func(s *survey) {
			s.Backup, s.BackupDestinations = nil, []BackupDestination{{Destination: "/b", Problem: "empty"}}
		}},
		{"backups", toDo, "no restorable", inspects(backup.Inspection{Problem: backup.ErrNoBackup})},
		{"backups", toDo, "would skip", inspects(backup.Inspection{Warnings: []string{"a restore would skip x"}})},
		{"backups", toDo, "began", inspects(backup.Inspection{Newest: &backup.Manifest{Began: time.Unix(0, 0)}})},
		{"backups", toDo, "age is unknown", func(s *survey) {
			inspects(backup.Inspection{Newest: &backup.Manifest{Began: s.now.AddDate(0, 0, 10)}})(s)
		}},
		{"backups", toDo, "keyring", finds(health.MessagesLocked)},
		{"backups", toDo, "keyring", func(s *survey) { s.copyHere = true }},
		{"backups", skipped, "", func(s *survey) { s.Backup, s.flags.Skip = nil, []string{"backups"} }},
		{"disks", toDo, "20.0 ms on average: b", func(s *survey) { s.hosts[1].MeanSync *= 2 }},
		{"clocks", toDo, "b is 300ms ahead", func(s *survey) { s.hosts[1].Now = s.now.Add(300 * time.Millisecond) }},
		{"clocks", toDo, "the clock of c", func(s *survey) { s.hosts[2].Now = s.now.Add(-time.Second) }},
		{"clocks", notSeen, "too long", func(s *survey) { s.hosts[1].answered = s.hosts[1].asked.Add(time.Second) }},
		{"clocks", notSeen, "a single machine", func(s *survey) { s.hosts = s.hosts[:1] }},
		{"open-files", toDo, ": a, c", func(s *survey) { s.hosts[0].OpenFilesMax, s.hosts[2].OpenFilesMax = 1024, 4096 }},
		{"dead-letters", toDo, "e and 2 more", func(s *survey) { s.unguarded.names = strings.Fields("a b c d e f g") }},
		{"dead-letters", notSeen, "--timeout", func(s *survey) { s.unguarded.err = context.DeadlineExceeded }},
		{"alerts", toDo, "5m: b", func(s *survey) { s.hosts[1].Scraped = time.Time{} }},
	}
	for _, item := range checklist {
		for _, code := range item.codes {
			cases = append(cases, testCase{item.name, toDo, string(code), finds(code)})
		}
	}
	untried, _ := checked(func(*survey) {})
	for _, c := range cases {
		checks, exit := checked(c.change)
		check := checks[c.name]
		assert.Equal(t, c.result, check.Result, "%+v", check)
		assert.Contains(t, check.Text, c.says)
		if c.result == toDo {
			assert.NotEmpty(t, check.Remedy, c.name)
			assert.Equal(t, cli.Reported(1), exit)
			delete(untried, c.name)
		} else if c.result != notSeen {
			assert.NoError(t, exit)
		}
	}
	for name, check := range untried {
		assert.Equal(t, notSeen, check.Result, "%s needs a case", name)
	}
}

func TestAHostWithoutAnAnswerIsNeverFine(t *testing.T) {
	err := errors.New("refused")
	checks, exit := checked(func(s *survey) { s.hosts[1].Setup, s.hosts[1].err = hostsetup.Setup{}, err })
	require.Equal(t, cli.Reported(8), exit)
	for name := range strings.FieldsSeq("tls access root-key disks clocks open-files alerts") {
		assert.Equal(t, notSeen, checks[name].Result, name)
		assert.Equal(t, []string{"b"}, checks[name].Subjects)
		assert.Contains(t, checks[name].Text, err.Error())
	}
}

func TestAForgottenFrontendIsStillSurveyed(t *testing.T) {
	r := newReport(time.Now(), []hostReport{{ID: "a", Role: localcluster.AllRoles}})
	r.status = &metadata.Status{}
	require.True(t, r.hostsToSurvey()[0].isFrontend)
}
