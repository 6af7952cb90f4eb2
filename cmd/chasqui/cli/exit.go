package cli

import (
	"errors"
	"fmt"
)

// The exit codes of commands, for scripts. The last two are for hosts.
const (
	ExitFailed      = 1
	ExitMisused     = 2 // the command line cannot be carried out as it is
	ExitNotFound    = 3 // the queue, context or other thing that was named does not exist
	ExitUnavailable = 4 // the service does not answer, or cannot do its work now
	ExitUnknown     = 7 // messages may have been sent or deleted, or not: the answer was lost
	ExitIncomplete  = 8 // it was done, but for what the command names
	ExitDrift       = 9 // the service differs from the file that was checked

	// ExitDamaged means that the data of a host is damaged or missing. Another start does not help until an operator has
	// done what its last message says.
	ExitDamaged = 6
	// ExitMisconfigured is EX_CONFIG of sysexits.h: the settings of a server are wrong, so another start does not help. It
	// is not ExitMisused, because a program in Go also ends with 2 after a panic, and then another start does help.
	ExitMisconfigured = 78
)

// Reported is an error that has been reported already and only sets the exit code.
type Reported int

// Error names the code.
func (c Reported) Error() string { return fmt.Sprintf("exit code %d", int(c)) }

// exitError is an error with an exit code of its own.
type exitError struct {
	error
	code int
}

// Unwrap returns the error without its code.
func (e *exitError) Unwrap() error { return e.error }

// Misused returns an error, with a text as of fmt.Errorf, for a command line that cannot be carried out.
func Misused(format string, args ...any) error {
	return &exitError{fmt.Errorf(format, args...), ExitMisused}
}

// Misconfigured returns an error, with a text as of fmt.Errorf, for a server that cannot be started with its settings.
func Misconfigured(format string, args ...any) error {
	return &exitError{fmt.Errorf(format, args...), ExitMisconfigured}
}

// Failed returns an error with the code of an error that has none.
func Failed(err error) error { return &exitError{err, ExitFailed} }

// NotFound returns an error, with a text as of fmt.Errorf, for something that was named and does not exist.
func NotFound(format string, args ...any) error {
	return &exitError{fmt.Errorf(format, args...), ExitNotFound}
}

// Unavailable returns an error, with a text as of fmt.Errorf, for a service that does not answer or cannot do its work
// now.
func Unavailable(format string, args ...any) error {
	return &exitError{fmt.Errorf(format, args...), ExitUnavailable}
}

// Unknown returns an error, with a text as of fmt.Errorf, for messages that may have been sent or deleted, or not.
func Unknown(format string, args ...any) error {
	return &exitError{fmt.Errorf(format, args...), ExitUnknown}
}

// Incomplete returns an error, with a text as of fmt.Errorf, for what was done but for a part that the command has
// named.
func Incomplete(format string, args ...any) error {
	return &exitError{fmt.Errorf(format, args...), ExitIncomplete}
}

// Drift returns an error, with a text as of fmt.Errorf, for a service that differs from a file.
func Drift(format string, args ...any) error {
	return &exitError{fmt.Errorf(format, args...), ExitDrift}
}

// ExitCode returns the exit code of an error, or otherwise if it has none.
func ExitCode(err error, otherwise int) int {
	if coded, ok := errors.AsType[*exitError](err); ok {
		return coded.code
	}
	return otherwise
}
