// Package server implements one backend host: its replicas of slots (package backend/slot), and the RPCs by which
// clients reach them. Clients import package backend, which links neither raft nor the journal.
//
// [Server] runs the replicas that the topology places on its host: replicas.go says when one is started, stopped and
// deleted. Its RPCs execute a command, wait until a message is receivable, count and show messages, and change the
// members of a slot.
package server
