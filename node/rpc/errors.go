package rpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
)

// These are the two outcomes of a call that got no response. Test for them with errors.Is. Every error of Client.Call
// and Client.Go is either a [RemoteError], or wraps exactly one of the two.
var (
	// ErrNotSent means that no handler has seen the request or will see it, so a retry is always safe. The dial failed, a
	// limit was reached, the context was done, or the connection broke before the first byte of the request was passed to
	// the kernel.
	ErrNotSent = errors.New("request not sent")
	// ErrUnknown means that no response arrived, and that the request may have been executed or may still be. The
	// connection was lost after sending, or the deadline passed. It must not be treated as "not executed".
	ErrUnknown = errors.New("outcome unknown")
)

// An error can wrap one of these causes in addition to ErrNotSent or ErrUnknown.
var (
	// ErrOverloaded means that a limit of Config stopped the request. It only ever comes with ErrNotSent.
	ErrOverloaded = errors.New("connection overloaded")
	// ErrClosed means that the local Client or Server was closed, or that Client.Drop closed the connection.
	ErrClosed = errors.New("closed")
	// ErrKeyRefused means that a host is reachable, but rejects the key with which this host authenticates. The Network of
	// package secure returns it.
	ErrKeyRefused = errors.New("does not accept the key of this host")
	// ErrTooOld means that a host runs a later version of chasqui, which this binary does not understand.
	ErrTooOld = errors.New("this binary is too old for the cluster")
)

// These are the reasons why a connection is closed or not dialled. They appear in logs, and as causes of ErrNotSent and
// ErrUnknown.
var (
	errForeignPeer = errors.New("peer does not speak chasqui rpc")
	errVersion     = errors.New("peer runs an incompatible version of chasqui")
	errBadFrame    = errors.New("bad frame")
	errSilent      = errors.New("peer is unresponsive")
	errWriteStall  = errors.New("peer is not reading")
	errIdle        = errors.New("connection not used")
	errDialTimeout = errors.New("no connection within the dial timeout")
	errBackoff     = errors.New("waiting before the next dial")
)

// Reason returns the root cause of a failed call as a short text for operators, such as "connection refused". It leaves
// out the methods and addresses with which the error was wrapped.
func Reason(err error) string {
	var errno syscall.Errno
	var dnsErr *net.DNSError
	var opErr *net.OpError
	switch {
	case errors.As(err, &dnsErr):
		// Keep only the text after the last colon, to drop the DNS server's address. Without a colon, lastColon is -1, and
		// the whole text is kept.
		lastColon := strings.LastIndex(dnsErr.Err, ": ")
		return strings.TrimSpace(dnsErr.Err[lastColon+1:])
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, errDialTimeout),
		errors.Is(err, errSilent):
		return "timed out"
	case errors.As(err, &errno):
		return errno.Error()
	case errors.As(err, &opErr):
		return opErr.Err.Error()
	}
	return err.Error()
}

// Code says why a call failed on the server. Each service may define codes of its own, from 100 upwards.
type Code uint16

// Codes that have the same meaning for every service.
const (
	// CodeInternal is any error that has no code of its own.
	CodeInternal Code = 1
	// CodeNotLeader means the call was not executed because this host is not the Raft leader. RemoteError.Leader
	// names the leader, if it is known.
	CodeNotLeader Code = 2
	// CodeOverloaded means the call was not executed because a limit was reached.
	CodeOverloaded Code = 3
	// CodeExpired means the call was not executed because its deadline had passed.
	CodeExpired Code = 4
	// CodeUnknownMethod means the server has no handler for the method.
	CodeUnknownMethod Code = 5
	// CodeBadRequest means the body could not be decoded, or is invalid.
	CodeBadRequest Code = 6
	// CodeNotFound means the call refers to something that does not exist.
	CodeNotFound Code = 7
	// CodeUnknownOutcome means the handler does not know whether the call was executed. Treat it like ErrUnknown.
	CodeUnknownOutcome Code = 8
	// CodeUnavailable means the call was not executed because the service is temporarily unavailable.
	CodeUnavailable Code = 9
	// CodeConflict means the call contradicts the state of the service.
	CodeConflict Code = 10
	// CodeThrottled means the call was not executed because the caller exceeded its rate limit.
	CodeThrottled Code = 11
	// CodeForbidden means the call was not executed because this caller may not make it.
	CodeForbidden Code = 12
)

// RemoteError is an error that a handler returned. Find it with errors.As.
type RemoteError struct {
	Code Code
	// Message is for people. It is truncated to ErrorMessageBytesMax on the wire.
	Message string
	// Leader may be set with CodeNotLeader.
	Leader Hint
	// NeededLevel is set with CodeUnavailable if the call needs a higher level (package level) than the cluster has.
	NeededLevel int
}

// Hint names the leader of a Raft group. The zero value means that the leader is not known.
type Hint struct{ HostID, Address string }

// Error returns the code and the message.
func (e *RemoteError) Error() string {
	if e.Leader != (Hint{}) {
		return fmt.Sprintf("remote error %d: the leader is %s at %s", e.Code, e.Leader.HostID, e.Leader.Address)
	}
	return fmt.Sprintf("remote error %d: %s", e.Code, e.Message)
}

// errorf returns a RemoteError with a formatted message.
func errorf(code Code, format string, arguments ...any) *RemoteError {
	return &RemoteError{Code: code, Message: fmt.Sprintf(format, arguments...)}
}
