package catalog

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestFrontendsProposeOnlyWhatTheirClientsCanAskFor(t *testing.T) {
	proposers := map[Proposer][]Kind{}
	for kind := range kinds {
		command := Command{Kind: kind, Name: "jobs", Deletion: Deletion{RestoreMs: 1}}
		proposers[command.Proposer()] = append(proposers[command.Proposer()], kind)
	}
	assert.ElementsMatch(t, []Kind{KindCreateQueue, KindSetAttributes, KindDeleteQueue, KindMarkPurged, KindRestoreQueue,
		KindSetDataKey, KindNoteRemoval, KindNoteKeyUses}, proposers[ByFrontend])
	assert.ElementsMatch(t, []Kind{KindRegisterHost, KindAssignSlots, KindNoteProcesses, KindJoinHost, KindBeginChange,
		KindSettleSlot, KindEndMigration, KindRegisterCell, KindTimeJump}, proposers[ByService])

	for name, c := range map[string]struct {
		command Command
		want    Proposer
	}{
		"a forced deletion":   {Command{Kind: KindDeleteQueue, Deletion: Deletion{Force: true, RestoreMs: 1}}, ByOperator},
		"a final deletion":    {Command{Kind: KindDeleteQueue, Name: "jobs"}, ByOperator},
		"a topic's deletion":  {Command{Kind: KindDeleteQueue, Name: TopicRecord("news")}, ByFrontend},
		"a replaced key":      {Command{Kind: KindSetDataKey, IfVersion: 1}, ByOperator},
		"a key from a backup": {Command{Kind: KindSetDataKey, DataKey: DataKey{ID: 1}}, ByOperator},
		"an unknown kind":     {Command{Kind: 200}, ByService},
	} {
		assert.Equal(t, c.want, c.command.Proposer(), name)
	}
}
