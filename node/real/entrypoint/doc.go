// Package entrypoint has what the entry point of a Linux container does before a host exists: it changes the user of
// the process, and replaces the process by another command.
package entrypoint
