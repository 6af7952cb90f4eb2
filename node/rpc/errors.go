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

// Outcomes of a call that got no response; test with errors.Is. Exactly one of the two is in the chain of every error
// that Call and Go give and that is not a [RemoteError].
var (
	// ErrNotSent means that no handler has seen the request or will see it: the dial was refused, a limit was reached,
	// the context was done, or the connection broke before the first byte of the request was handed to the kernel.
	ErrNotSent = errors.New("request not sent")
	// ErrUnknown means that no response arrived, and that the request may have been handled or may still be: the
	// connection was lost after sending, or the deadline passed. It must not be treated as "not done".
	ErrUnknown = errors.New("outcome unknown")
)

// Causes that accompany ErrNotSent and ErrUnknown in an error chain.
var (
	// ErrOverloaded means that a limit of Config stopped the request. It only ever comes with ErrNotSent.
	ErrOverloaded = errors.New("connection overloaded")
	// ErrClosed means that this side's Client or Server was closed, or the connection dropped on request.
	ErrClosed = errors.New("closed")
	// ErrKeyRefused means that a host is reachable but rejects this host's key. Authenticating networks (package
	// secure) return it.
	ErrKeyRefused = errors.New("does not accept the key of this host")
	// ErrTooOld means that a host runs a later version, which this program does not understand.
	ErrTooOld = errors.New("this program is too old for the cluster")
)

// Reasons to close a connection. They appear in logs and as causes of ErrNotSent and ErrUnknown.
var (
	errForeignPeer = errors.New("peer does not speak chasqui rpc")
	errVersion     = errors.New("peer runs a version of chasqui that is too far from this one")
	errBadFrame    = errors.New("bad frame")
	errSilent      = errors.New("peer is silent")
	errWriteStall  = errors.New("peer does not read")
	errIdle        = errors.New("connection not used")
	errDialTimeout = errors.New("no connection within the dial timeout")
	errBackoff     = errors.New("waiting before the next dial")
)

// Reason returns a short, human-readable root cause of a failed call, without the context that wraps err.
func Reason(err error) string {
	var number syscall.Errno
	var lookup *net.DNSError
	var network *net.OpError
	switch {
	case errors.As(err, &lookup): // without the DNS server's address
		return strings.TrimSpace(lookup.Err[strings.LastIndex(lookup.Err, ": ")+1:])
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded), errors.Is(err, errDialTimeout),
		errors.Is(err, errSilent):
		return "it is silent"
	case errors.As(err, &number):
		return number.Error()
	case errors.As(err, &network):
		return network.Err.Error()
	}
	return err.Error()
}

// Code says how a handler refused a call. Codes from 100 on belong to the individual service.
type Code uint16

// Codes that have the same meaning for every service.
const (
	// CodeInternal is any error that has no code of its own.
	CodeInternal Code = 1
	// CodeNotLeader means the call was not executed because another host leads. The message is "hostID address"
	// of the leader, or empty if it is not known.
	CodeNotLeader Code = 2
	// CodeOverloaded means the call was not executed because a limit was reached.
	CodeOverloaded Code = 3
	// CodeExpired means the call was not executed because its deadline had passed.
	CodeExpired Code = 4
	// CodeUnknownMethod means the server has no handler for the method.
	CodeUnknownMethod Code = 5
	// CodeBadRequest means the body did not decode or broke a rule.
	CodeBadRequest Code = 6
	// CodeNotFound means that what the call names does not exist.
	CodeNotFound Code = 7
	// CodeUnknownOutcome means the handler does not know whether the call was executed. Treat it like ErrUnknown.
	CodeUnknownOutcome Code = 8
	// CodeUnavailable means the call was not executed because the service cannot serve at this time.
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
	Code    Code
	Message string // truncated to ErrorMessageBytesMax on the wire
}

// Error names the code and the message.
func (e *RemoteError) Error() string {
	return fmt.Sprintf("remote error %d: %s", e.Code, e.Message)
}

// errorf makes a RemoteError with a formatted message.
func errorf(code Code, format string, arguments ...any) *RemoteError {
	return &RemoteError{Code: code, Message: fmt.Sprintf(format, arguments...)}
}
