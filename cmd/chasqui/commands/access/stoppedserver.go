package access

import (
	"context"
	"fmt"
	"time"

	"chasqui/cmd/chasqui/cli"
)

// probeTimeout bounds the attempt to connect to a server on this machine.
const probeTimeout = 500 * time.Millisecond

// NoteStoppedServer explains the failure of a command if the current context belongs to a stopped server on this
// machine while another server runs there. The user has probably meant that one.
func NoteStoppedServer(g *cli.Global) {
	contexts, err := g.OpenContexts(false)
	if err != nil {
		return // the command's own error matters more than this note
	}
	currentName := contexts.Current()
	current, err := contexts.Load(currentName)
	if err != nil || current.Data == "" {
		return
	}
	names, err := contexts.Names()
	if err != nil {
		return
	}
	for _, name := range names {
		other, err := contexts.Load(name)
		if err != nil || other.Data == "" || other.Data == current.Data || !isListening(g, other) {
			continue
		}
		if !isListening(g, current) {
			fmt.Fprintf(g.Stderr, "note: the current context %s leads to the server in %s, which is not running. "+
				"For the server in %s, add -c %s, or run: chasqui context use %[4]s\n",
				currentName, current.Data, other.Data, name)
		}
		return
	}
}

// isListening reports whether the server of a context accepts connections. A test of the lock of its data directory
// could make a starting server fail.
func isListening(g *cli.Global, server *cli.Context) bool {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	connection, err := newTransport(g).DialContext(ctx, "tcp", server.DialAddress())
	return err == nil && connection.Close() == nil
}
