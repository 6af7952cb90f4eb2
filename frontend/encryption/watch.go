package encryption

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/rpc"
)

// A frontend reads its keyring only when it starts. If the file is lost afterwards, the process may have the only copy,
// and the next restart loses all messages, access keys and backups. So the frontend watches the file.
//
// It writes the file again only when an operator asks for that. The operator may have moved the file to keep the key
// off this disk, or may be about to import a copy, and a mounted secret cannot be written at all.

// MethodSave is the RPC method by which an operator makes a frontend write its keyring, if the file is lost. The
// request has another path on the frontend's machine, or is empty. The response says what was done, and is empty if the
// file is intact. The keyring never leaves the frontend's machine.
const MethodSave rpc.Method = 126

const (
	// watchInterval is the time between two reads of the file.
	watchInterval = 5 * time.Second
	// scanTimeout limits one read of all data keys and access keys.
	scanTimeout = 10 * time.Second
)

// File is the file from which a frontend has read its keyring.
type File interface {
	// Path is for messages.
	Path() string
	// Read returns the keyring that the next start would get. The error is fs.ErrNotExist if there is no file.
	Read() (*Keyring, error)
	// Replace writes the file durably. If the file exists, it is kept under the name that Replace returns.
	Replace(keyring *Keyring) (keptAs string, err error)
	// SaveAs writes another file, which must not exist.
	SaveAs(path string, keyring *Keyring) error
}

// watcher compares the file of a keyring with the keyring in memory.
type watcher struct {
	host    node.Host
	catalog Catalog
	keyring *Keyring
	file    File
	// accepted has the keys of the last file that lacked only old keys, none of which the catalog needed. Nothing is
	// encrypted with an old key again, so the catalog need not be read again for this file.
	accepted [][keyBytes]byte
}

// saveRequest passes a call of MethodSave to the watcher's goroutine.
type saveRequest struct {
	otherPath string
	result    chan saveResult
}

type saveResult struct {
	text string
	err  error
}

// Watch reports health.KeyringFileLost while a restart with the file would lose a key that the cluster needs, and makes
// server respond to MethodSave. It returns a function that stops watching.
func Watch(host node.Host, server *rpc.Server, c Catalog, keyring *Keyring, file File) (stop func()) {
	w := &watcher{host: host, catalog: c, keyring: keyring, file: file}
	tasks, requests := host.Tasks.Group(), make(chan saveRequest)
	server.Handle(MethodSave, func(call *rpc.Call) {
		request := saveRequest{otherPath: string(call.Body()), result: make(chan saveResult, 1)}
		result := saveResult{err: errors.New("the frontend is stopping")}
		select {
		case requests <- request:
			result = <-request.result
		case <-tasks.Context().Done():
		}
		if result.err != nil {
			call.Fail(&rpc.RemoteError{Code: rpc.CodeUnavailable, Message: result.err.Error()})
			return
		}
		call.Reply([]byte(result.text))
	})
	tasks.Go("watch the keyring file", func(ctx context.Context) { w.run(ctx, requests) })
	return tasks.Stop
}

func (w *watcher) run(ctx context.Context, requests <-chan saveRequest) {
	var outage node.Outage
	for ctx.Err() == nil {
		timer := w.host.Clock.NewTimer(watchInterval)
		select {
		case <-timer.C():
		case request := <-requests:
			text, err := w.save(ctx, request.otherPath)
			request.result <- saveResult{text, err}
		case <-ctx.Done():
		}
		timer.Stop()
		if ctx.Err() != nil {
			return
		}
		loss := w.examine(ctx)
		outage.Record(w.host, loss, "the keyring file is lost: run \"chasqui keyring save\" before this host restarts",
			"the keyring file is intact again")
		if loss == nil {
			w.host.Problems.Clear(health.KeyringFileLost, "")
			continue
		}
		w.host.Problems.Set(health.KeyringFileLost, "", fmt.Sprintf("The keyring file %s %v. The running host may have "+
			"the only copy of the keys, so do not restart it.", w.file.Path(), loss))
	}
}

// examine returns what is wrong with the file, or nil if a restart would lose no key that the cluster needs.
func (w *watcher) examine(ctx context.Context) error {
	stored, err := w.file.Read()
	loss := errors.New("lacks a key that the cluster needs")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		stored, loss = &Keyring{}, errors.New("is missing")
	case err != nil:
		stored, loss = &Keyring{}, fmt.Errorf("cannot be read (%w)", err)
	case slices.Equal(stored.keys, w.accepted):
		return nil
	}
	lacks := func(i int) bool { return !slices.Contains(stored.keys, w.keyring.keys[i]) }
	var lacking []int
	for i := range w.keyring.keys {
		if lacks(i) {
			lacking = append(lacking, i)
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	lacksNext := w.keyring.hasNext && lacks(len(w.keyring.keys)-1)
	lacksOnlyOld := !lacks(0) && !lacksNext

	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	inUse, isEmpty, err := w.keyring.keysInUse(ctx, w.catalog)
	switch {
	case err != nil && lacksOnlyOld: // the usual state after "chasqui keyring forget"
		return nil
	case err != nil:
		return loss
	case !isEmpty && !slices.Contains(inUse, true):
		// The keyring in memory is the wrong one (health.MessagesLocked), and the operator is replacing the file.
		return nil
	case lacks(0), slices.ContainsFunc(lacking, func(i int) bool { return inUse[i] }):
		return loss
	case lacksOnlyOld:
		w.accepted = stored.keys
	}
	return nil
}

// save writes the keyring if its file is lost, and returns what it has done.
func (w *watcher) save(ctx context.Context, otherPath string) (string, error) {
	if w.examine(ctx) == nil {
		return "", nil
	}
	if otherPath != "" {
		if err := w.file.SaveAs(otherPath, w.keyring); err != nil {
			return "", err
		}
		w.host.Log.Warn("wrote the keyring to another file at an operator's request", "file", otherPath)
		return fmt.Sprintf("wrote %s; put its content into %s before the host restarts", otherPath, w.file.Path()), nil
	}
	keptAs, err := w.file.Replace(w.keyring)
	if err != nil {
		return "", fmt.Errorf("%w; if the file is a mounted secret, or its disk is full, name another file with --to", err)
	}
	w.host.Log.Warn("rewrote the keyring file at an operator's request", "file", w.file.Path())
	if keptAs != "" {
		return fmt.Sprintf("wrote %s, and kept the previous file as %s", w.file.Path(), keptAs), nil
	}
	return "wrote " + w.file.Path(), nil
}

// SaveAt has the frontend at address write its keyring if the file is lost. It returns what the frontend has done, or
// "" if the file is intact. otherPath, unless it is "", is written instead of the frontend's own file.
func SaveAt(ctx context.Context, client caller, address, otherPath string) (string, error) {
	text, err := client.Call(ctx, address, MethodSave, []byte(otherPath))
	if remote, ok := errors.AsType[*rpc.RemoteError](err); ok && remote.Code == rpc.CodeUnknownMethod {
		return "", errors.New("it has no keyring file")
	}
	return string(text), err
}
