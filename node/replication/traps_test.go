package replication

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// trapsOf is the version of hashicorp/raft in which the traps were looked for.
const trapsOf = "v1.8.0"

// traps are what hashicorp/raft does that would lose data or stop a group, how this package avoids it, and the test
// that holds this. The numbers refer to raft's issues.
var traps = []struct{ trap, avoided, test string }{
	{
		"#695: a fast path for heartbeats allows two leaders",
		"SetHeartbeatHandler does nothing",
		"TestTransportAvoidsTheTraps",
	},
	{"pre-vote is silently off with a custom transport", "RequestPreVote", "TestTransportAvoidsTheTraps"},
	{
		"#612: a pipeline stops for good after a rejected append",
		"an append fails instead of waiting, pipeline.go",
		"TestAPipelineWithoutAConsumerDoesNotBlock",
	},
	{"a pipeline lets no follower catch up", "errTooFarBehind", "TestAFollowerCatchesUpAfterAFullPipeline"},
	{"a pipeline ignores errors", "they count as rejections", "TestReplicationGoesOnAfterAPipelineFails"},
	{"NotifyCh blocks the main loop", "not used", "TestTransportAvoidsTheTraps"},
	{"#696: a transfer of leadership blocks a later leader", "HandOver instead", "TestLeadershipIsHandedOver"},
	{
		"voters refuse candidates that their configuration lacks, which may be old",
		"votes reach raft without the candidate's id, knownVoter",
		"TestAVoterThatKnowsOldMembersStillVotes",
	},
	{
		"GetConfiguration returns uncommitted changes, and no index",
		"member.go",
		"TestAnUncommittedChangeIsTakenBack",
	},
	{
		"a snapshot ends at the last command, and is refused if members changed later",
		"fsm.StoreConfiguration; fsm.lastApplied is compared",
		"TestAGroupGoesOnWithOneCopyWhateverItsLastEntryIs",
	},
	{
		"a removed member neither campaigns nor votes for members that lack its removal",
		"withholdRemoval",
		"TestAMemberThatIsRemovedBlocksNoElection",
	},
	{
		"new members count although the log could not store them",
		"the host ends, member_change.go",
		"TestAChangeThatFindsNoRoomEndsTheHost",
	},
	{"a deposed leader does not adopt a learner's term", "adoptTerm", "TestALearnerWithAMuchHigherTermCostsOneElection"},
	{"a learner that is told to campaign can win", "checkCampaign", "TestOnlyAVoterTakesOver"},
	{
		"#697: a snapshot over a longer log is installed for ever",
		"monotonic log store; raft starts anew, snapshot_restart.go",
		"TestASnapshotReplacesALongerLog",
	},
	{
		"a snapshot with a late or lost answer is sent again",
		"the sender asks for the answer, snapshot_install.go",
		"TestAFollowerTakesItsTimeForASnapshot",
	},
	{
		"after a failed Restore, further entries are applied to the remains",
		"the host ends, fsm.Restore",
		"TestAReplicaThatCannotRestoreASnapshotEndsItsHost",
	},
	{
		"#503: a leader with a hung disk leads for ever",
		"a watchdog ends the process after 3 s",
		"TestHungDiskEndsTheHost",
	},
	{
		"#86: with a short log, followers need snapshot after snapshot",
		"TrailingBytes of log are kept",
		"TestAReturningFollowerGetsASnapshot",
	},
	{
		"#85: the newest snapshot is unreadable, and the log before it is gone",
		"two snapshots, and the log back to the older one, snapshot_restorable.go",
		"TestDeleteRange, TestAReplicaStartsWithAllItsDataOrNotAtAll",
	},
	{"vote and term are stored by separate writes", "one record", "TestAVoteIsOneRecord"},
	{"errors of Apply mix \"not done\" and \"unknown\"", "proposeError", "TestMeaningOfRaftErrors"},
	{"VerifyLeader counts old heartbeats", "ReadBarrier", "TestACutLeaderAnswersUnknownAndNotDone"},
	{
		"a voter without its disk forgets its votes",
		"rejoin.go, and the catalog",
		"TestAHostThatForgotDoesNotHelpAStaleLeader",
	},
	{"a follower commits up to its last entry, even a stale one", "clampCommitIndex", "TestAStaleEntryIsNotCommitted"},
	{
		"a snapshot erases the acknowledged entries behind it",
		"it is not installed, snapshot_overlap.go",
		"TestNoSnapshotErasesAnEntry, TestASnapshotLeavesTheEntriesBehindIt",
	},
	{
		"every rejection lowers nextIndex, also that of a full disk",
		"errFollowerCannotStore",
		"TestAFollowerCatchesUpAfterItsDiskWasFull",
	},
	{
		"a follower rejects an append whose previous entry is only in its snapshot",
		"skipCovered",
		"TestTheFirstAnswerAfterASnapshotIsLost, TestAnAppendMayBeginInsideTheSnapshot",
	},
	{
		"the pause after failed calls grows to 10 s",
		"retry.go",
		"TestAFollowerThatWasLongAwayCatchesUpAtOnce",
	},
	{
		"a follower that cannot store ignores the commit index",
		"deliverAppend",
		"TestAFullFollowerLearnsWhatIsCommitted",
	},
	{
		"a follower confirms entries of an append that failed",
		"logStore.hiddenFrom",
		"TestEntriesOfAFailedAppendAreNotConfirmed",
	},
	{
		"removed entries still count if their replacements cannot be stored",
		"checkTruncate, or else the host ends",
		"TestAHostEndsIfItRemovedEntriesAndCannotReplaceThem",
	},
	{
		"the old log stays beside a snapshot after a crash or an error",
		"dropReplacedLog; a compaction needs no room",
		"TestALogThatContradictsTheSnapshotIsRemoved, TestASnapshotEmptiesAFullJournal",
	},
	{
		"the snapshot that ends last counts as the newest",
		"Replica.snapshotMu",
		"TestAnOwnSnapshotDoesNotUndoTheSnapshotOfTheLeader",
	},
	{
		"a stalled snapshot blocks votes, and a candidate never forgets its sender",
		"snapshotStallTimeout, unstickCandidate",
		"TestAReplicaVotesWhenTheSenderOfASnapshotIsGone",
	},
	{
		"an entry gets no response if followers answer only heartbeats",
		"Replica.stop ends the calls",
		"TestALeaderStopsAlthoughItsEntryCannotCommit",
	},
	{"AppendEntries has no deadline", "transport.go", "TestAnAppendToASilentPeerEnds"},
	{
		"a slow state machine blocks the main loop",
		"the state is in memory; snapshots are copied on write",
		"TestASnapshotDoesNotChangeWhileItIsWritten",
	},
}

// TestTheTrapsAreThoseOfThisVersion fails if another version of raft is used, so that the traps are looked at again.
func TestTheTrapsAreThoseOfThisVersion(t *testing.T) {
	modules, err := os.ReadFile("../../go.mod")
	require.NoError(t, err)
	require.Contains(t, string(modules), "hashicorp/raft "+trapsOf+"\n",
		"look for each trap in the source of this version, run its test, and correct trapsOf")
	var tests strings.Builder
	// If this listed backend/queue, Go would run all tests of this package again after each edit there.
	for _, pattern := range []string{"*_test.go", "../wal/*_test.go", "../../backend/queue/snapshot_test.go"} {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			tests.Write(text)
		}
	}
	for _, trap := range traps {
		for test := range strings.SplitSeq(trap.test, ", ") {
			require.Contains(t, tests.String(), "func "+test+"(t *testing.T)", trap.trap)
		}
	}
}
