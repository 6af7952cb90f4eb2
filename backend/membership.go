package backend

import (
	"context"
	"encoding/binary"
	"fmt"

	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// MethodMembership: slot(2) action(1) index(8) member -> nothing. Only the leader of the slot executes it.
const MethodMembership rpc.Method = 71

// MemberAction is what the leader of a slot is asked to do.
type MemberAction uint8

// The actions. replication.Replica says what each does.
const (
	AddLearner MemberAction = iota + 1
	Promote
	Remove
	HandOver
	// ForceSingleMember makes a replica the only member, because most of the others are lost. Its host need not lead.
	ForceSingleMember
	// ForceMembers is like ForceSingleMember, but keeps the voters that the topology still lists.
	ForceMembers
	// PromoteAll gives both newcomers of a slot their votes.
	PromoteAll
)

// Membership asks for a change of a slot's members.
type Membership struct {
	Slot   uint16
	Action MemberAction
	// Member is whom the action is about. If it is empty, HandOver chooses the most current voter.
	Member replicas.MemberName
	// Index is the log index of the configuration for which the action is meant; 0 is any. HandOver does not use it.
	Index uint64
}

const membershipBytes = 2 + 1 + 8 // before the member

// encodeMembership returns the body of a MethodMembership request.
func encodeMembership(m Membership) []byte {
	b := binary.LittleEndian.AppendUint16(nil, m.Slot)
	b = append(b, byte(m.Action))
	b = binary.LittleEndian.AppendUint64(b, m.Index)
	return append(b, m.Member...)
}

// DecodeMembership reads the body of a MethodMembership request.
func DecodeMembership(b []byte) (Membership, error) {
	if len(b) < membershipBytes {
		return Membership{}, errMessage
	}
	m := Membership{
		Slot: binary.LittleEndian.Uint16(b), Action: MemberAction(b[2]), Index: binary.LittleEndian.Uint64(b[3:]),
		Member: replicas.MemberName(b[membershipBytes:]),
	}
	if m.Action < AddLearner || m.Action > PromoteAll {
		return Membership{}, fmt.Errorf("unknown change of members %d", m.Action)
	}
	return m, nil
}

// ChangeMembers asks the host at address, which should lead the slot, for a change. nil means that the change is
// committed, or that another replica leads. A RemoteError with CodeNotLeader or CodeConflict means that nothing was
// done. After any other error the slot's next status shows what has happened.
func ChangeMembers(ctx context.Context, client *rpc.Client, address string, m Membership) error {
	_, err := client.Call(ctx, address, MethodMembership, encodeMembership(m))
	return err
}
