// Package daemon has the commands that run a server. It turns their flags into running roles.
//
// Each role has a file that builds its parts, starts them in order and reports its health: metadata.go, manager.go,
// backend.go, frontend.go, tls.go and balancer.go. process.go has what the roles of one process share: the data
// directory, both ends of RPC and the admin address. role.go and stop.go start and stop roles.
//
// Three commands combine roles. serve*.go runs all roles of one machine in one process, in the state that package
// lifecycle has derived. dev*.go runs a whole system in one process, and up.go starts a process for each role.
package daemon
