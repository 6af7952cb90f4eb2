//go:build unix

package status_test

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/frontend/services/console/diagnosis"
	"chasqui/node/health"
)

// drills has the drills of the findings, by code. A word after the code tells several drills apart. A drill causes the
// trouble while clients run, does what chasqui status says, and sees the finding end.
var drills = map[string]func(*drill.Drill){
	"message-stuck":            stuckMessage("q", "", removeByCommand),
	"message-stuck leaderless": stuckMessage("q", "-a ChasquiReplication=leaderless", removeByCommand),
	"message-stuck receives":   stuckWithoutALeader,
	"message-stuck console":    stuckMessage("q", "--dlq dead --max-receives 99", removeByButton("dead-letter")),
	"group-blocked": stuckMessage("q.fifo", drill.ByContent+" --dlq dead.fifo --max-receives 99",
		deadLetterByCommand),
	"group-blocked console":   stuckMessage("q.fifo", drill.ByContent, removeByButton("delete")),
	"deletes-late":            slowWork("q", "", 6),
	"deletes-late fifo":       slowWork("q.fifo", drill.ByContent, 1),
	"deletes-late leaderless": slowWork("q", "-a ChasquiReplication=leaderless", 6),
	"deletes-late dead":       slowWork("q", "--dlq dead --max-receives 1", 6),
	"dead-letters-expire":     deadLettersExpire,

	"messages-fail":            messagesFail(""),
	"messages-fail leaderless": messagesFail("-a ChasquiReplication=leaderless"),

	"cap-reached":                   capReached,
	"client-denied":                 clientDenied,
	"client-key-refused":            keyDeleted,
	"client-throttled":              clientThrottled,
	"client-refused":                queueMissing,
	"issuer-unreadable":             issuerUntrusted,
	"push-stopped":                  pushStopped,
	"source-fails":                  sourceFails,
	"topic-lost":                    subscriberRefuses("", "topic set-subscription", "news q --dead-letter dead"),
	"topic-refused":                 subscriberRefuses("--dead-letter dead", "topic unsubscribe", "news q"),
	"subscriber-deleted":            subscriberDeleted("q", "", "", ""),
	"subscriber-deleted fifo":       subscriberDeleted("q.fifo", "", drill.ByContent, "--group g"),
	"subscriber-deleted leaderless": subscriberDeleted("q", "-a ChasquiReplication=leaderless", "", ""),
	"subscriber-deleted once":       subscriberDeleted("q", "-a ChasquiDelivery=atMostOnce", "", ""),
	"topic-kept":                    deliveriesKept,
	"secret-lost":                   secretLost,

	"dead-letter-queue-missing":            deadLetterQueueMissing(""),
	"dead-letter-queue-missing leaderless": deadLetterQueueMissing("-a ChasquiReplication=leaderless"),

	"sends-deduplicated":       oneDeduplicationID("queue create", "msg send"),
	"sends-deduplicated topic": oneDeduplicationID("topic create", "topic publish"),
	"cap-near":                 capNear,
	"topic-unheard":            topicUnheard,
	"webhook-refused":          webhookRefused,

	"memory-low":            memoryShort,
	"memory-full":           memoryShort,
	"disk-low":              diskShort(14 << 20),
	"disk-full":             diskShort(1 << 20),
	"leader-doubted":        leaderDoubted,
	"connections-low":       connectionsShort,
	"connections-full":      connectionsShort,
	"certificate-ends":      certificateEnds,
	"messages-locked":       keyringWrong,
	"messages-locked keys":  keysLost,
	"keyring-file-lost":     keyringDeleted,
	"keyring-not-copied":    passphraseMissing,
	"replica-missing lost":  diskLost,
	"restore-unfinished":    restoreUnfinished,
	"backup-fails":          backupFails,
	"backup-fails snapshot": oldSnapshotStarts,
	"host-down":             hostStopped("backend-3"),
	"replica-missing":       hostStopped("backend-3"),
	"metadata-unreachable":  hostStopped("metadata-1"),
	"no-leader":             disksLost,
	"data-lost":             dataSetAside,
	"catalog-rewound":       catalogRewound,
	"writes-lost":           machineRewound,
	"vip-unheld":            vipInWrongZone,
	"founding":              founderMissing,
	"alone-outdated":        aloneOutdated,
	"declaration-skipped":   declarationSkipped,
	"host-revoked":          hostRevoked,
	"key-refused":           keyUnknown,
	"cell-incomplete":       cellIncomplete,
	"cells-full":            cellsFull,
}

// shortDrills are the drills that -short runs: one each about messages, limits, clients, certificates, backups
// and topics.
var shortDrills = []string{"message-stuck", "cap-reached", "client-denied", "certificate-ends", "backup-fails",
	"subscriber-deleted"}

// drilledWithProcesses has the drills that are tests of their own.
var drilledWithProcesses = map[health.Code]func(*testing.T){
	health.MessagesMissing: TestAQueueGoesOnWithoutWhatIsLost,
	health.SnapshotFails:   TestStatusTellsWhatIsWrong,
}

// withoutCommand are the findings whose advice is to wait, or to repair something outside of chasqui.
var withoutCommand = []health.Code{
	health.AddressLost, health.CellForgotten, health.CellSilent, health.CertificateEnded, health.CertificateRefused,
	health.ClockOffset, health.DeliveryFails, health.DeliveryWaits, health.FollowerLags,
	health.GroupStopped, health.HostRefused, health.KeyServiceFails, health.KnownUnsaved, health.LinkBroken,
	health.NoFrontend, health.NotReady, health.PinsUnreadable, health.PolicyKeyUnknown, health.PolicyOutdated,
	health.ReceivesFail, health.Rejoining, health.SendsFail, health.Shortage, health.SlotsUnassigned,
	health.StateMismatch, health.SubscriptionFull, health.SyncSlow, health.VIPNotTaken, health.CopyIncomplete,
	health.LayoutUnsafe, health.BackupLost, health.BackupSameDisk, health.FilesLost,
	health.DeliveryMoved, health.HostRestarts, health.LogStalled, health.NameUnresolved, health.ReadsFail,
	health.TimeAhead, health.ExpiryPostponed,
	health.DataVolatile, health.MachineShared, health.KeptErased, health.MoveTaskFailed,
}

func TestEveryFindingWithACommandHasADrill(t *testing.T) {
	const command = `chasqui (queue|msg|dlq|topic|host|cell|key|vip|account)|["(]chasqui |--\w|Chasqui\w|command|console`
	for _, code := range health.Codes() {
		switch {
		case slices.Contains(withoutCommand, code):
			assert.NotRegexp(t, command, code.Remedy(), "%s needs a drill", code)
		case drills[string(code)] == nil && drilledWithProcesses[code] == nil:
			t.Errorf("%s needs a row in drills, or in withoutCommand", code)
		}
	}
	for _, code := range diagnosis.ConcernCodes() {
		assert.NotNil(t, drills[code], "%s needs a row in drills", code)
	}
}

func TestFollowingTheAdviceEndsTheFinding(t *testing.T) {
	for _, name := range slices.Sorted(maps.Keys(drills)) {
		t.Run(name, func(t *testing.T) {
			if !slices.Contains(shortDrills, name) {
				drill.SkipLong(t)
			}
			code, _, _ := strings.Cut(name, " ")
			drill.Run(t, code, drills[name])
		})
	}
}

func TestStatusBeginsWithItsVerdict(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		require.Regexp(d, `^.+\n1 queue; .*the cluster is`, d.Said("status"))
	})
}

func TestTheVariablesOfASystemWithoutKeysDoNotLockOutOfTheNext(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		for _, variable := range regexp.MustCompile(`(AWS_\w+)=(\S*)`).FindAllStringSubmatch(d.Run("context env"), -1) {
			d.Setenv(variable[1], variable[2])
		}
		d.Restart("dev", "--auth on --data next")
		d.AwaitCommand("queue create safe")
	})
}

func TestARedriveIntoAPausedQueueSaysSoAtOnce(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.Dev("")
		d.Run("queue create q --dlq dead --max-receives 1")
		for _, flags := range []string{"", "-n 1", "--to q"} {
			d.Run("msg send q bad")
			makeDeadLetters(d)
			d.Run("queue pause q")
			began := time.Now()
			d.Advice = d.Run("dlq redrive dead " + flags)
			require.Less(d, time.Since(began), 10*time.Second)
			d.Follow("queue resume q", "")
			require.Contains(d, d.Run("msg receive q --delete"), "bad")
		}
	})
}
