package lifecycle

import (
	"slices"

	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// State is the stage of its life in which a machine starts.
type State int

const (
	// FoundingAlone: the machine creates a new cluster by itself.
	FoundingAlone State = iota + 1
	// Alone: the machine is the only host of its cluster.
	Alone
	// Growing: other hosts have joined the machine that began alone, but it has not seen them vote.
	Growing
	// Founding: the machine bootstraps a new cluster together with the other two of --hosts.
	Founding
	// Joining: the machine was invited into a cluster, and has no data yet. It may replace one whose disk is lost.
	Joining
	// Rejoining: the machine has lost its data but not its key, and copies everything from the other hosts.
	Rejoining
	// Member: the machine is one of several voting hosts of a cluster.
	Member
	// Adopting: the machine converts a directory of "chasqui dev". Afterwards it needs a new plan.
	Adopting
	// FinishingAdoption: the same, for a conversion that was interrupted after its commit.
	FinishingAdoption
)

// String returns the state as the log shows it.
func (s State) String() string {
	return [...]string{
		"undecided", "founding-alone", "alone", "growing", "founding", "joining", "rejoining", "member", "adopting",
		"finishing-adoption",
	}[s]
}

// Adopts reports whether the directory must be converted before any role starts.
func (s State) Adopts() bool { return s == Adopting || s == FinishingAdoption }

// Founds reports whether this start creates the cluster.
func (s State) Founds() bool { return s == FoundingAlone || s == Founding }

// HasNoPeers reports whether the machine knows no other host.
func (s State) HasNoPeers() bool { return s == FoundingAlone || s == Alone }

// HasOnlyCopy reports whether no other host is known to have a complete copy of the data.
func (s State) HasOnlyCopy() bool { return s.HasNoPeers() || s == Growing }

// TokenUse says what a start does with the token of --join.
type TokenUse int

const (
	// TokenUnneeded: there is no invitation. The token of the founders is used only in the state Founding.
	TokenUnneeded TokenUse = iota
	// TokenRedeemed: the host joins with the invitation, or has done so at an earlier start.
	TokenRedeemed
	// TokenIgnored: the invitation is for another host, and the cluster knows this one already.
	TokenIgnored
)

// Host is a machine that the plan refers to.
type Host struct {
	// ID is the name that the host had at its first start.
	ID string
	// Name is its name in the network. It differs from ID only if the host was renamed while it was alone.
	Name string
}

// Plan says as what a machine starts.
type Plan struct {
	State State
	Host
	// Roles are the roles of its key, such as secure.FounderRoles.
	Roles string
	// Founders are the hosts that found or have founded the cluster: those of --hosts, or only this host if it began
	// alone. A host that has joined a single machine cannot tell, and also has those of --hosts.
	Founders []Host
	// Cell is the further cell of the host, and Managers are the names of its first three machines. Both are empty in
	// the first cell.
	Cell     string
	Managers []string
	Token    TokenUse
}

// BeganAlone reports whether the host is the only founder of its cluster.
func (p *Plan) BeganAlone() bool { return len(p.Founders) == 1 }

// Position returns the index of the host in Founders, or -1.
func (p *Plan) Position() int { return slices.Index(p.Founders, p.Host) }

// Peer returns the identity of the host's key.
func (p *Plan) Peer() rpc.Peer { return rpc.Peer{Role: p.Roles, ID: p.ID} }

// IsMetadataHost reports whether the host has a replica of the catalog.
func (p *Plan) IsMetadataHost() bool { return p.Peer().Has(secure.MetadataHost) }

// IsManager reports whether the host manages a further cell.
func (p *Plan) IsManager() bool { return slices.Contains(p.Managers, p.ID) }
