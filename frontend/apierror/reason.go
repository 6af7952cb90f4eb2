package apierror

import (
	"errors"
	"strings"
)

// Explained is an error with a reason for the log. The reason must not quote a secret or a message body.
type Explained interface {
	error
	LogReason() string
}

// explained adds a reason to an error. The client does not learn the reason.
type explained struct {
	error
	reason string
}

// Unwrap returns the error that the client gets.
func (e *explained) Unwrap() error { return e.error }

// LogReason implements Explained.
func (e *explained) LogReason() string { return e.reason }

// WithLogReason gives an error a reason for the log, unless it has one already.
func WithLogReason(err error, reason string) error {
	if _, has := errors.AsType[*explained](err); has {
		return err
	}
	return &explained{err, reason}
}

// Reason returns what the log may say about an error, or "".
func Reason(err error) string {
	if known, ok := errors.AsType[Explained](err); ok {
		return known.LogReason()
	}
	return ""
}

// shownBytesMax bounds a text in the log that a client has a say in.
const shownBytesMax = 512

// Shorten returns as much of a client's text as the log may have.
func Shorten(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), shownBytesMax)], "")
}
