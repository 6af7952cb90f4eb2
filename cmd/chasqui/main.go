// Command chasqui is the whole product in one binary: the processes of a cluster (metadata, backend, frontend,
// balancer), a cluster in one process for development (dev), a cluster of real processes on one machine (up), and the
// commands that inspect a cluster (status) or use it (queue, msg, dlq).
//
// Package app has the command line. The commands that run a server are in package daemon, those that use a service are
// in package commands, and package cli has the code that all commands share. The other packages have one job each:
// lifecycle (the state in which serve starts), launcher (dev and up), testrun (the tests of users), examiner (exam),
// status, export, repair, queuefile (files that declare queues), datadir (the layout of data directories), adminserver
// (the HTTP server at --admin), directory (the frontends and virtual IPs of a balancer), rights (who may call which RPC
// method), and cpu (tuning of the Go runtime).
//
// Tests that run whole command lines use package drill. They are beside their subjects in app, daemon, commands, status
// and export. Package releases tests that the data and the interfaces of releases still work.
package main

import "chasqui/cmd/chasqui/app"

func main() { app.Main() }
