package main

// adminFlags are flags of every command that runs one role.
type adminFlags struct {
	Admin string `help:"Address of /livez, /readyz, /servingz, /metrics, /metrics/queues and, for this machine only, /debug/pprof/; off if empty. Keep it in your own network." placeholder:"HOST:PORT"`
}

// adminAddress is the default admin address of "dev" and "up".
const adminAddress = "127.0.0.1:9325"
