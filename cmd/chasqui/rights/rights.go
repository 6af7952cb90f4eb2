// Package rights lists the internal RPC methods: for each method, the roles that have permission to call it, and its
// name in metrics.
package rights

import (
	"net"
	"slices"

	"chasqui/backend"
	"chasqui/backend/leaderless"
	"chasqui/cmd/chasqui/hostsetup"
	"chasqui/frontend/balancer"
	"chasqui/frontend/encryption"
	"chasqui/frontend/msgtrace"
	"chasqui/frontend/peek"
	"chasqui/metadata"
	"chasqui/node/drain"
	"chasqui/node/hoststatus"
	"chasqui/node/localcluster"
	"chasqui/node/replication"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// methods names the RPC methods in metrics, and the role of the hosts that are called.
var methods = map[rpc.Method]struct{ name, role string }{
	replication.MethodAppend:      {"raft_append", sameRole},
	replication.MethodVote:        {"raft_vote", sameRole},
	replication.MethodPreVote:     {"raft_pre_vote", sameRole},
	replication.MethodSnapshot:    {"raft_snapshot", sameRole},
	replication.MethodMemberState: {"raft_memory", sameRole},
	replication.MethodProcessID:   {"raft_process", sameRole},
	replication.MethodCampaign:    {"raft_campaign", sameRole},
	replication.MethodQuery:       {"raft_ask", sameRole},
	replication.MethodReportLoss:  {"raft_report_loss", sameRole},

	metadata.MethodChange:          {"metadata_change", metadataHost},
	metadata.MethodAdminister:      {"metadata_administer", metadataHost},
	metadata.MethodGetQueue:        {"metadata_get_queue", metadataHost},
	metadata.MethodListQueues:      {"metadata_list_queues", metadataHost},
	metadata.MethodListSources:     {"metadata_list_sources", metadataHost},
	metadata.MethodDeletedQueue:    {"metadata_deleted_queue", metadataHost},
	metadata.MethodPresentQueues:   {"metadata_present_queues", metadataHost},
	metadata.MethodListDeleted:     {"metadata_list_deleted", metadataHost},
	metadata.MethodRecentQueue:     {"metadata_recent_queue", metadataHost},
	metadata.MethodListPushed:      {"metadata_list_pushed", metadataHost},
	metadata.MethodRecords:         {"metadata_records", metadataHost},
	metadata.MethodSubscriptions:   {"metadata_subscriptions", metadataHost},
	metadata.MethodIdentityChanges: {"metadata_identity_changes", metadataHost},
	metadata.MethodEvents:          {"metadata_events", metadataHost},
	metadata.MethodDataKeys:        {"metadata_data_keys", metadataHost},
	metadata.MethodBackups:         {"metadata_backups", metadataHost},
	metadata.MethodKnownKeys:       {"metadata_known_keys", metadataHost},
	metadata.MethodListHosts:       {"metadata_list_hosts", metadataHost},
	metadata.MethodGiveUp:          {"metadata_give_up", metadataHost},
	metadata.MethodHeartbeat:       {"metadata_heartbeat", metadataHost},
	metadata.MethodAnnounce:        {"metadata_announce", metadataHost},
	metadata.MethodLastUses:        {"metadata_last_uses", metadataHost},
	metadata.MethodKeyUses:         {"metadata_key_uses", metadataHost},
	metadata.MethodLogouts:         {"metadata_logouts", metadataHost},
	metadata.MethodTopology:        {"metadata_topology", metadataHost},
	metadata.MethodStatus:          {"metadata_status", metadataHost},
	metadata.MethodLocateQueue:     {"metadata_whereabouts", metadataHost},
	metadata.MethodReport:          {"metadata_report", metadataHost},
	metadata.MethodStored:          {"metadata_stored", metadataHost},
	metadata.MethodRouted:          {"metadata_routed", metadataHost},
	metadata.MethodShards:          {"metadata_shards", metadataHost},

	backend.MethodSendToDeleted: {"backend_send_to_deleted", backendHost},
	backend.MethodOverdraw:      {"backend_overdraw", backendHost},
	backend.MethodCheckSpace:    {"backend_check_room", backendHost},

	backend.MethodExecute: {"backend_execute", backendHost},
	backend.MethodWait:    {"backend_wait", backendHost},
	backend.MethodStats:   {"backend_stats", backendHost},
	backend.MethodList:    {"backend_list", backendHost},
	backend.MethodScan:    {"backend_scan", backendHost},
	backend.MethodUsage:   {"backend_usage", backendHost},
	backend.MethodGroups:  {"backend_groups", backendHost},
	backend.MethodHistory: {"backend_history", backendHost},

	backend.MethodReportConsumers: {"backend_note_consumers", backendHost},
	backend.MethodConsumers:       {"backend_consumers", backendHost},
	backend.MethodActivity:        {"backend_past", backendHost},

	backend.MethodMembership:  {"backend_membership", backendHost},
	backend.MethodMigrate:     {"backend_migrate", backendHost},
	backend.MethodShortage:    {"backend_shortage", backendHost},
	backend.MethodLoad:        {"backend_load", backendHost},
	backend.MethodRefresh:     {"backend_refresh", backendHost},
	backend.MethodCapture:     {"backend_capture", backendHost},
	backend.MethodReadIntact:  {"backend_read_intact", backendHost},
	backend.MethodReadCapture: {"backend_read_capture", backendHost},
	backend.MethodListCapture: {"backend_list_capture", backendHost},

	backend.MethodPrepareSplit: {"backend_prepare_split", backendHost},

	backend.MethodReleaseCapture: {"backend_release_capture", backendHost},

	backend.MethodLost:   {"backend_lost", backendHost},
	backend.MethodGiveUp: {"backend_give_up", backendHost},

	leaderless.MethodBeat:    {"leaderless_beat", backendHost},
	leaderless.MethodShip:    {"leaderless_ship", backendHost},
	leaderless.MethodState:   {"leaderless_state", backendHost},
	leaderless.MethodForward: {"leaderless_forward", backendHost},

	rpc.MethodEcho:          {"echo", backendHost},
	drain.Method:            {"drain", frontendHost},      // only operators ask
	hoststatus.Method:       {"host_status", backendHost}, // only metadata hosts ask, and only backend hosts
	hostsetup.Method:        {"host_setup", backendHost},  // only operators ask
	balancer.MethodPing:     {"balancer_ping", balancerHost},
	metadata.MethodVIPs:     {"balancer_vips", balancerHost},
	encryption.Method:       {"keyring_renew", frontendHost},
	encryption.MethodHolds:  {"keyring_holds", frontendHost},
	encryption.MethodRewrap: {"keyring_rewrap", frontendHost},
	encryption.MethodBackup: {"keyring_backup", frontendHost},
	encryption.MethodShare:  {"keyring_share", frontendHost},
	encryption.MethodSave:   {"keyring_save", frontendHost},
	encryption.MethodExport: {"keyring_export", frontendHost},
	encryption.MethodNeeded: {"keyring_needed", frontendHost},
	peek.MethodSalvage:      {"frontend_peek", frontendHost},
	peek.MethodScan:         {"frontend_scan", frontendHost},
	peek.MethodTake:         {"frontend_take", frontendHost},
	msgtrace.Method:         {"frontend_trace", frontendHost},
}

// Describe returns the name of a method, and the role of the hosts that a process with ownRole calls with it.
func Describe(ownRole string, m rpc.Method) (name, peerRole string, waits bool) {
	method := methods[m]
	if method.role == sameRole {
		method.role = ownRole
	}
	return method.name, method.role, m == backend.MethodWait
}

// The roles of those who call.
const (
	metadataHost = localcluster.Metadata
	managerHost  = localcluster.Manager
	backendHost  = localcluster.Backend
	frontendHost = localcluster.Frontend
	balancerHost = localcluster.Balancer
	tlsHost      = localcluster.TLS
	operator     = secure.Operator
	// sameRole is a role with raft groups that the host which is called has too.
	sameRole = "same"
	// everyRole is the role of hosts that run all roles (chasqui serve).
	everyRole = localcluster.AllRoles
	// ownManager is a host that manages the cell of the backend host which is called.
	ownManager = "own manager"
)

// callers says which roles may call each RPC method. A method that is not listed is denied. So if a host's key is
// stolen, the thief can do what the host did, and no more. Some methods look closer: raft's messages must come from the
// host that they name (node/replication/transport.go), and so must heartbeats.
var callers = map[rpc.Method][]string{
	replication.MethodAppend:      {sameRole},
	replication.MethodVote:        {sameRole},
	replication.MethodPreVote:     {sameRole},
	replication.MethodSnapshot:    {sameRole},
	replication.MethodMemberState: {sameRole},
	replication.MethodProcessID:   {sameRole},
	replication.MethodCampaign:    {sameRole},
	replication.MethodQuery:       {sameRole},
	replication.MethodReportLoss:  {sameRole},

	metadata.MethodChange:      {frontendHost, operator},
	metadata.MethodAdminister:  {operator},
	metadata.MethodGetQueue:    {frontendHost, backendHost, operator}, // backend hosts move messages to other queues
	metadata.MethodLocateQueue: {backendHost, operator},
	metadata.MethodListQueues:  {frontendHost, operator},
	// who must also be allowed to call the method that it has
	metadata.MethodRouted:          {metadataHost, frontendHost, backendHost, operator},
	metadata.MethodShards:          {metadataHost},
	metadata.MethodListSources:     {frontendHost, operator},
	metadata.MethodDeletedQueue:    {frontendHost},
	metadata.MethodPresentQueues:   {frontendHost},
	metadata.MethodListDeleted:     {frontendHost, operator},
	metadata.MethodRecentQueue:     {frontendHost, backendHost, operator},
	metadata.MethodListPushed:      {frontendHost},
	metadata.MethodRecords:         {operator},
	metadata.MethodBackups:         {operator},
	metadata.MethodLastUses:        {operator},
	metadata.MethodKeyUses:         {operator},
	metadata.MethodSubscriptions:   {frontendHost, operator},
	metadata.MethodIdentityChanges: {frontendHost, operator},
	metadata.MethodEvents:          {frontendHost, operator}, // for the web console
	metadata.MethodDataKeys:        {frontendHost, operator},
	metadata.MethodHeartbeat:       {backendHost, sameRole}, // followers relay it to their leader
	metadata.MethodStored:          {backendHost},
	metadata.MethodReport:          {managerHost},
	metadata.MethodAnnounce:        {frontendHost, balancerHost},
	metadata.MethodLogouts:         {frontendHost},
	metadata.MethodTopology:        {frontendHost, backendHost, balancerHost, operator},
	metadata.MethodStatus:          {metadataHost, frontendHost, backendHost, operator}, // backend hosts that rejoin
	metadata.MethodKnownKeys: {metadataHost, managerHost, backendHost, frontendHost, balancerHost,
		tlsHost, operator},
	metadata.MethodListHosts: {operator},
	metadata.MethodGiveUp:    {operator},

	backend.MethodSendToDeleted: {frontendHost},
	backend.MethodOverdraw:      {frontendHost},
	backend.MethodCheckSpace:    {frontendHost},

	backend.MethodExecute: {frontendHost, backendHost, operator},
	backend.MethodWait:    {frontendHost},
	backend.MethodStats:   {frontendHost, operator},
	backend.MethodHistory: {frontendHost, operator},
	backend.MethodList:    {frontendHost, operator},
	backend.MethodUsage:   {operator},
	backend.MethodScan:    {frontendHost, operator}, // operators cannot read sealed messages
	backend.MethodGroups:  {frontendHost, operator},

	backend.MethodReportConsumers: {frontendHost},
	backend.MethodConsumers:       {frontendHost, operator},
	backend.MethodActivity:        {frontendHost, operator},

	backend.MethodMembership:  {ownManager},   // which moves replicas
	backend.MethodMigrate:     {metadataHost}, // which let partitions go from slot to slot
	backend.MethodShortage:    {backendHost},
	backend.MethodLoad:        {metadataHost},
	backend.MethodRefresh:     {metadataHost},
	backend.MethodCapture:     {operator}, // for backups
	backend.MethodReadIntact:  {operator},
	backend.MethodReadCapture: {operator},
	backend.MethodListCapture: {operator},

	backend.MethodPrepareSplit: {metadataHost},

	backend.MethodReleaseCapture: {operator},

	backend.MethodLost:   {frontendHost, operator}, // frontends open what can still be read
	backend.MethodGiveUp: {operator},

	leaderless.MethodBeat:    {backendHost},
	leaderless.MethodShip:    {backendHost},
	leaderless.MethodState:   {backendHost},
	leaderless.MethodForward: {backendHost},

	rpc.MethodEcho: {frontendHost, backendHost, operator},
	drain.Method:   {operator},
	// managers look who answers at a backend host's address
	hoststatus.Method:       {metadataHost, managerHost, operator, everyRole},
	balancer.MethodPing:     {balancerHost},
	metadata.MethodVIPs:     {balancerHost},
	hostsetup.Method:        {operator},
	peek.MethodSalvage:      {operator},
	peek.MethodScan:         {operator},
	peek.MethodTake:         {operator},
	msgtrace.Method:         {operator},
	encryption.Method:       {operator},
	encryption.MethodHolds:  {operator},
	encryption.MethodRewrap: {operator},
	encryption.MethodBackup: {operator},
	encryption.MethodSave:   {operator},
	encryption.MethodExport: {operator},
	encryption.MethodNeeded: {operator},
	encryption.MethodShare:  {everyRole},
}

// MayDetour reports whether calls of a method may go through another host while a link is broken: those that serve
// clients. Raft, probes, heartbeats and the status stay direct, because they must notice the broken link.
func MayDetour(m rpc.Method) bool {
	return slices.Contains(callers[m], frontendHost) && m != metadata.MethodAnnounce && m != metadata.MethodStatus
}

// Guard lets the other processes of a cluster call what callers says.
type Guard struct {
	Network *secure.Network
	Self    rpc.Peer // this process
	// Managers are the addresses of those that manage the cell of a backend host; none if the metadata hosts do.
	Managers []string
}

var _ rpc.Guard = Guard{}

// Peer returns who is at the other end of a connection.
func (g Guard) Peer(conn net.Conn) rpc.Peer { return g.Network.Peer(conn) }

// Allows reports whether a peer may call a method here.
func (g Guard) Allows(peer rpc.Peer, m rpc.Method) bool {
	return slices.ContainsFunc(callers[m], func(role string) bool {
		switch role {
		case sameRole:
			return slices.ContainsFunc([]string{backendHost, metadataHost, managerHost}, func(role string) bool {
				return peer.Has(role) && g.Self.Has(role)
			})
		case ownManager:
			if len(g.Managers) == 0 {
				return peer.Has(metadataHost)
			}
			manager := rpc.Peer{Role: managerHost, ID: peer.ID} // a machine of "serve" has more roles
			return peer.Has(managerHost) && slices.ContainsFunc(g.Network.Addresses(manager), func(address string) bool {
				return slices.Contains(g.Managers, address)
			})
		case everyRole:
			return peer.Has(backendHost) && peer.Has(frontendHost)
		}
		return peer.Has(role)
	})
}
