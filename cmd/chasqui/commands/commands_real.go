//go:build !wasip1

package commands

import (
	"chasqui/cmd/chasqui/commands/accounts"
	"chasqui/cmd/chasqui/commands/hosts"
	"chasqui/cmd/chasqui/commands/messages"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/cmd/chasqui/commands/topics"
)

// Commands are the commands of this package. They make a binary larger and slower to start. So the binary that the
// simulator runs has only what its operators need (commands_virtual.go).
type Commands struct {
	Queue    queues.Command             `cmd:"" help:"Manage queues."`
	Msg      messages.Command           `cmd:"" help:"Send, receive, look at, delete and move messages."`
	Topic    topics.Command             `cmd:"" help:"Manage topics, which deliver each message to several queues."`
	DLQ      messages.DeadLetterCommand `cmd:"" name:"dlq" help:"List dead-letter queues, and redrive their messages."`
	Schedule messages.ScheduleCommand   `cmd:"" help:"Send messages on a schedule, like cron."`

	Move  queues.MoveCommand    `cmd:"" help:"Move queues from Amazon SQS, or another service, while programs use them."`
	Log   queues.LogCommand     `cmd:"" help:"Move consumer groups of a log backward or forward."`
	Top   queues.TopCommand     `cmd:"" help:"Show the busiest, longest or oldest queues, and refresh them."`
	Bench messages.BenchCommand `cmd:"" help:"Measure how fast a service is."`

	Context contextCommand `cmd:"" help:"Manage contexts: the services that commands use, with their keys."`

	Cell       hosts.CellCommand       `cmd:"" help:"Manage cells."`
	VIP        hosts.VIPCommand        `cmd:"" name:"vip" help:"Add, remove and list the addresses that balancers hold for clients."`
	DNSRecords hosts.DNSRecordsCommand `cmd:"" name:"dns-records" help:"Print the DNS records for these addresses."`

	Backup  backupCommand  `cmd:"" help:"Copy all queues with their messages to a folder or to S3."`
	Restore restoreCommand `cmd:"" help:"Restore a backup in an empty installation."`

	accounts.Commands `embed:""`

	Completion completionCommand `cmd:"" help:"Print a shell script for Tab completion."`
}
