package replicas

// Action is a membership change or leadership transfer that the manager requests from the leader of a Raft group.
type Action uint8

// The actions. Their numbers are part of the RPC format. The methods of replication.Replica have the details.
const (
	// NoAction requests nothing.
	NoAction Action = iota
	// AddLearner adds a member as a non-voter.
	AddLearner
	// Promote makes a non-voter a voter.
	Promote
	// Remove removes a member.
	Remove
	// HandOver transfers the leadership to a member.
	HandOver
	// ForceSingleMember makes a replica the only member, after the permanent loss of the quorum. Its host need not be the
	// leader.
	ForceSingleMember
	// ForceMembers is like ForceSingleMember, but keeps the voters that the topology still lists.
	ForceMembers
	// PromoteAll promotes both non-voters together, when a group grows from one replica to three.
	PromoteAll
)
