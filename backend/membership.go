package backend

import (
	"context"
	"encoding/binary"
	"fmt"

	"chasqui/node/replicas"
	"chasqui/node/rpc"
)

// The metadata service decides which hosts have the replicas of each slot. It carries out that decision by asking the
// slot's leader for one change of the Raft configuration at a time. This file has that request.

// MethodMembership changes the members of a slot. Only the slot's leader executes it, except for the two Force actions.
// The request has these fields of Membership: Slot (2 bytes), Action (1 byte), Index (8 bytes), and Member (the
// remaining bytes). The response is empty.
const MethodMembership rpc.Method = 71

// Membership asks for a change of a slot's members.
type Membership struct {
	Slot   uint16
	Action replicas.Action
	// Member is the member that the action applies to. If it is empty, HandOver chooses the most up-to-date voter.
	Member replicas.MemberName
	// Index is the log index of the configuration that the caller has seen. The request is rejected if the configuration
	// has changed since. 0 skips this check, and HandOver ignores it.
	Index uint64
}

// membershipBytes is the encoded size of Slot, Action and Index, which come before Member.
const membershipBytes = 2 + 1 + 8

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
		Slot: binary.LittleEndian.Uint16(b), Action: replicas.Action(b[2]), Index: binary.LittleEndian.Uint64(b[3:]),
		Member: replicas.MemberName(b[membershipBytes:]),
	}
	if m.Action < replicas.AddLearner || m.Action > replicas.PromoteAll {
		return Membership{}, fmt.Errorf("unknown change of members %d", m.Action)
	}
	return m, nil
}

// ChangeMembers sends m to the host at address, which should be the slot's leader. A nil error means that the change is
// committed or, for HandOver, that another replica is the leader now. A RemoteError with CodeNotLeader or CodeConflict
// means that nothing was done. After any other error the outcome is unknown, and the slot's next status report shows
// it.
func ChangeMembers(ctx context.Context, client *rpc.Client, address string, m Membership) error {
	_, err := client.Call(ctx, address, MethodMembership, encodeMembership(m))
	return err
}
