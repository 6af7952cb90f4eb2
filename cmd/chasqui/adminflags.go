package main

// adminFlags are flags of every command that runs one role.
type adminFlags struct {
	Admin string `help:"${admin}" placeholder:"HOST:PORT"`
}

// adminAddress is the default admin address of "dev" and "up".
const adminAddress = "127.0.0.1:9325"
