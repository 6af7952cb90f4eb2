// Package wasi is the simulator's hypervisor. It runs programs that were built for GOOS=wasip1 under the WebAssembly
// runtime wazero, and sends all their system calls to a simulated [Machine], which package sim/world provides.
//
// An [Engine] compiles a binary into a [Program]. Program.Start creates an [Instance], which is one process on one
// simulated host. An instance is a coroutine: it runs only during Resume, which returns when the program blocks. The
// only blocking call is WASI's poll_oneoff, which Go's scheduler makes when no goroutine can run.
//
// The package gives two guarantees. First, a run depends only on the binary, its arguments, its environment and the
// results from its Machine. wazero's own WASI implementation, which uses the real machine, is not linked in. Second, an
// instance can be crashed at any system call: by Kill while it is blocked, or by a panic with world.Killed in a method
// of the Machine. The next instance can reuse its memory at once, and finds it cleared.
//
// The package cannot preempt a program that never blocks. The caller of Resume needs a watchdog for that.
//
// Reading order:
//
//   - machine.go and options.go: what the caller provides.
//   - engine.go and instance.go: compiling and running. lastwords.go keeps the output of a failed program.
//   - imports.go, system.go, poll.go and card.go: the system calls.
//   - memory_*.go, guard*.go and hugepages_*.go: the memory of instances, for each platform.
//   - browser_wasip1.go: the replacement for wazero when the simulator itself runs in a browser.
package wasi
