package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/datadir"
	"chasqui/node"
	"chasqui/node/identity"
)

// How a server writes the context by which commands on its machine find it. The first server gets the name "local",
// and further ones "local-2", "local-3" and so on. A context belongs to its data directory, so that the start of a
// second server does not redirect the commands for the first.

const (
	// localContextsMax bounds the names that servers use.
	localContextsMax = 100
	// contextsLockWaitMax bounds the wait for another server that writes its context.
	contextsLockWaitMax = 5 * time.Second
)

// savedContext tells the user how commands reach a server.
type savedContext struct {
	// option is what commands need to select the context, such as " -c local-2". It is "" for the current context.
	option string
	// note has lines about what happened to the context "local", and about how to select the server. It may be "".
	note string
}

// tenure is how firmly a name belongs to the server that its context describes.
type tenure int

const (
	vacant      tenure = iota // there is no such context, or its data directory is gone
	own                       // it is the starting server
	stoppedTest               // a stopped "dev" or "up"
	displaced                 // any other server, whose address the starting server now has
	held                      // a running server, a stopped "serve", or a service that the user has added
)

// localName is a name that servers use, and its present context.
type localName struct {
	name    string
	tenure  tenure
	context *cli.Context // nil if it is missing or unreadable
}

// saveContext writes the context of a server that is ready.
func saveContext(host node.Host, g *cli.Global, server *cli.Context) (saved savedContext, err error) {
	contexts, err := g.OpenContexts(true)
	if err != nil {
		return saved, err
	}
	lock, err := lockContexts(host, contexts)
	if err != nil {
		return saved, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()

	names := make([]localName, localContextsMax)
	for i := range names {
		names[i] = examineName(g, contexts, i, server)
	}
	name, note, err := takeName(contexts, names, server)
	if err != nil {
		return saved, err
	}
	saved.note = note
	current := contexts.Current()
	for _, other := range names {
		if other.tenure != own || other.name == name {
			continue
		}
		if err := contexts.Save(other.name, server); err != nil { // scripts may still use this name
			return saved, err
		}
		if other.name == current {
			name = current
		}
	}
	if name != current {
		saved.option = " -c " + name
		saved.note += fmt.Sprintf("The current context is %s. For this server, add -c %s to commands, "+
			"or run: %s context use %[2]s\n", current, name, os.Args[0])
	}
	return saved, nil
}

func lockContexts(host node.Host, contexts *cli.Contexts) (io.Closer, error) {
	ctx, cancel := context.WithTimeout(host.Tasks.Context(), contextsLockWaitMax)
	defer cancel()
	for {
		lock, err := contexts.Lock()
		if !errors.Is(err, node.ErrLocked) || node.Wait(ctx, host.Clock, readyPause) != nil {
			return lock, err
		}
	}
}

// examineName describes the name with an index, as a starting server sees it.
func examineName(g *cli.Global, contexts *cli.Contexts, index int, server *cli.Context) localName {
	name := cli.LocalContext
	if index > 0 {
		name = fmt.Sprintf("%s-%d", cli.LocalContext, index+1)
	}
	present, err := contexts.Load(name)
	if err != nil { // an unreadable context leads no command anywhere
		return localName{name: name, tenure: vacant}
	}
	return localName{name, tenureOf(g, present, server), present}
}

func tenureOf(g *cli.Global, present, server *cli.Context) tenure {
	whileStopped := held
	if hasAddressOf(server, present) {
		whileStopped = displaced
	}
	if present.Data == "" {
		return whileStopped
	}
	if cli.FollowLinks(present.Data) == cli.FollowLinks(server.Data) {
		return own
	}
	disk, err := cli.OpenFolder(g, present.Data)
	var owner identity.Identity
	if err == nil {
		owner, err = identity.Owner(disk)
	}
	isTest := owner.Role == datadir.DevRole || owner.Role == datadir.UpRole
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return vacant
	case err != nil: // for example, the directory belongs to the user of a service
		return whileStopped
	case !isTest && whileStopped == held, identity.IsClaimed(disk):
		return held
	case isTest:
		return stoppedTest
	}
	return displaced
}

// hasAddressOf reports whether the requests for another context arrive at a server.
func hasAddressOf(server, other *cli.Context) bool {
	if other.Shortcut != "" && !cli.LeadsTo("http://"+other.Shortcut, server.Endpoints()...) {
		return false // a restored copy may have the --public-url of the original
	}
	return cli.LeadsTo(other.Endpoint, server.Endpoint)
}

// takeName saves the context of a server as "local", unless that name is held. It returns the name, and
// savedContext.note.
func takeName(contexts *cli.Contexts, names []localName, server *cli.Context) (name, note string, err error) {
	local := names[0]
	name = local.name
	switch local.tenure {
	case vacant, own:
	case stoppedTest:
		note = fmt.Sprintf("The context %s now leads to this server, and no longer to the stopped one in %s.\n",
			local.name, local.context.Data)
	case displaced:
		kept, err := spareName(names, local.context)
		if err != nil {
			return "", "", err
		}
		if err := contexts.Save(kept, local.context); err != nil {
			return "", "", err
		}
		note = fmt.Sprintf("The context %s now leads to this server, which has taken over its address. "+
			"The previous context was renamed to %s.\n", local.name, kept)
	case held:
		if name, err = spareName(names, server); err != nil {
			return "", "", err
		}
		note = fmt.Sprintf("The context %s stays with the server at %s.\n", local.name, local.context.Endpoint)
	}
	return name, note, contexts.Save(name, server)
}

// spareName returns a name other than "local" for a context: the one that its data directory already has, or else a
// vacant one.
func spareName(names []localName, wanted *cli.Context) (string, error) {
	for _, n := range names[1:] {
		if n.context != nil && wanted.Data != "" && cli.FollowLinks(n.context.Data) == cli.FollowLinks(wanted.Data) {
			return n.name, nil
		}
	}
	for _, n := range names[1:] {
		if n.tenure == vacant {
			return n.name, nil
		}
	}
	return "", fmt.Errorf("%d servers have contexts: remove some with \"chasqui context delete\"", len(names))
}
