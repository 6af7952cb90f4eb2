package operator

// The functions behind the RPC methods, which the tests call without a network.
var (
	ServeScan    = (*Service).serveScan
	ServeTake    = (*Service).serveTake
	ServeSalvage = (*Service).serveSalvage
)
