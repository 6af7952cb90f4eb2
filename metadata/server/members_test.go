package server

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/replicas"
)

// TestMetadataHostsFollowTheKeys lets the leader a change the members until there is nothing left to do. A host named
// d#1 has a replica that is no founding one.
func TestMetadataHostsFollowTheKeys(t *testing.T) {
	for _, c := range []struct{ name, voters, keys, answer, want, text string }{
		{"nothing is wrong", "a b c", "a b c", "a b c", "", ""},
		{"a host is away", "a b c", "a b c", "a c", "", ""},
		{"a host has no key any more, and its place is free", "a b c", "a c", "a c", "", "has lost a metadata host"},
		{"another one takes the place", "a b c", "a c d", "a c d#1", "add d#1, remove b, promote d#1", ""},
		{"two more", "a b c", "a b c d e", "a b c d#1 e#1", "add d#1, promote d#1, add e#1, promote e#1", ""},
		{"one of them has no key", "a b c", "a b c", "a b c d#1", "", ""},
		{"one more while another is away", "a b c", "a b c d", "a c d#1", "add d#1",
			"d becomes a voter when b responds again"},
		{"one more while one of four is away", "a b c d#1", "a b c d e", "a c d#1 e#1", "add e#1, promote e#1", ""},
		{"one more while two of five are away", "a b c d#1 e#1", "a b c d e f", "a b c f#1", "add f#1", "host remove d"},
		{"the new host has died before it voted", "a c", "a c d", "a c", "", "has lost a metadata host"},
		{"a disk is lost", "a b#1 c", "a b c", "a b#2 c", "add b#2, remove b#1, promote b#2", ""},
		{"enough are left", "a b c d#1", "a b c", "a b c", "remove d#1", ""},
		{"a host answers that the catalog does not know", "a b c d#1", "a b c", "a b c d#1", "", ""},
		{"a founder without its log does not join again", "a c d#1", "a b c d", "a b c d#1", "", ""},
		{"a founder with its log does", "a c d#1", "a b c d", "a b+log c d#1", "add b, promote b", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			keys := map[string]string{}
			for id := range strings.FieldsSeq(c.keys) {
				keys[id] = id + ":1"
			}
			members := replicas.Configuration{Index: 1, Committed: true}
			for name := range strings.FieldsSeq(c.voters) {
				members.Voters = append(members.Voters, replicas.MemberName(name))
			}
			var done []string
			for {
				var heard []replicas.Status
				for name := range strings.FieldsSeq(c.answer) {
					name, hasLog := strings.CutSuffix(name, "+log")
					r := replicas.MemberName(name)
					heard = append(heard, replicas.Status{HostID: r.HostID(), Number: r.Number(), LastIndex: 1})
					if hasLog {
						heard[len(heard)-1].LastIndex = 100
					}
					if members.Has(r) && r != "a" {
						heard[0].Followers = append(heard[0].Followers,
							replicas.FollowerStatus{ID: r.HostID(), Number: r.Number(), Match: members.Index})
					}
				}
				heard[0].Role, heard[0].Configuration = replicas.RoleLeader, members
				cell, staying := catalogCell(keys, heard)
				cell.Slots[0].CaughtUpFor = cell.SettleTime
				for i := range cell.Hosts {
					cell.Hosts[i].SilentFor = time.Hour
				}
				standsBy := unreachableVoterBlocksPromotion(cell, staying)
				step := replacementStep(cell, staying)
				require.False(t, standsBy && step.Action == replicas.Promote)
				is := func(name replicas.MemberName) bool { return name == step.Member }
				switch step.Action {
				case replicas.AddLearner:
					members.Learners = append(members.Learners, step.Member)
				case replicas.Promote:
					members.Learners, members.Voters = nil, append(members.Voters, step.Member)
				case replicas.Remove:
					members.Voters = slices.DeleteFunc(slices.Clone(members.Voters), is)
				default:
					require.Equal(t, c.want, strings.Join(done, ", "))
					require.Contains(t, step.Text, c.text)
					if strings.Contains(step.Text, "becomes a voter when") {
						require.True(t, standsBy, "the new host is ready meanwhile")
					}
					return
				}
				verb := map[replicas.Action]string{replicas.AddLearner: "add ", replicas.Promote: "promote ",
					replicas.Remove: "remove "}[step.Action]
				done = append(done, verb+string(step.Member))
				require.Less(t, len(done), 10, "it ends: %v", done)
			}
		})
	}
}
