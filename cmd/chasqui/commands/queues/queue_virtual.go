//go:build wasip1

package queues

// Command has only the commands about queues that the SQS API has no action for.
type Command struct {
	Output  string         `help:"Output format: table or json." short:"o" enum:"table,json" default:"table"`
	Restore restoreCommand `cmd:"" help:"Restore a deleted queue with its messages."`
	Migrate migrateCommand `cmd:"" help:"Migrate a partition to another slot."`
	Grow    growCommand    `cmd:"" help:"Add a partition to a queue."`
}
