// Package chaos holds the tests that run chasqui as its users do: real processes of the built binary, real TCP, real
// disks, the AWS SDK as the client, and SIGKILL as the fault.
//
// The package procs starts and kills clusters, and load measures them. The workloads here record a history
// (history_test.go), which linearizability.Judge checks. The chaos suite ("make chaos") is package suite. It has its
// own clients, and injects network faults with package proxy:
//
//   - Every connection passes a proxy, which cuts, delays or resets it. The product is not modified for this.
//   - A fault counts only if it had an effect, for example if a network partition held back bytes, or if a process
//     exited because of the signal. The report shows other faults as "never".
//   - Every exit of a process must be explained by an injected fault. So a disk that really hangs for three seconds
//     fails the run.
//   - Runs are checked by the simulator's checkers. A test plants a bug in the product, and the same plan of faults
//     must find it.
//
// The tests run the binary that CHASQUI_BINARY names, and build one if it is not set. With -short, only
// TestKillsLoseNothing starts a cluster, and a small one.
//
// Other tests here break real processes for one purpose each, such as lost disks (rejoin_test.go) or bad input on every
// port (badinput_test.go). "make failpoints" kills processes inside the journal.
//
// Package judge examines any other service that speaks the API of SQS, with the same clients and checkers.
package chaos
