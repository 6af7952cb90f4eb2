//go:build unix

package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// echo is how long after the first signal others are taken for the same one: timeout(1) sends each twice, to the
// process and to its group.
const echo = time.Second

// UntilSignal returns a context that ends with the first SIGTERM or SIGINT. A moment after that signal, or after
// release if there was none, signals have their usual effect: a second Ctrl-C ends the process at once.
func UntilSignal() (ctx context.Context, release func()) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	context.AfterFunc(ctx, func() { time.AfterFunc(echo, stop) })
	return ctx, func() {
		// A command may finish between a signal and its echo. The echo must not kill it before it has printed its error.
		if ctx.Err() == nil {
			stop()
		}
	}
}

// Hangups returns a channel that receives each SIGHUP, by which an operator asks a process to read its files again.
// Without it the signal ends the process.
func Hangups() (hangups <-chan os.Signal, release func()) {
	received := make(chan os.Signal, 1)
	signal.Notify(received, syscall.SIGHUP)
	return received, func() { signal.Stop(received) }
}

// SurviveBrokenPipes makes a write to a pipe or a socket without a reader return an error. By default, Go kills the
// process if that happens on the standard output or the standard error, even if SIGPIPE was inherited as ignored.
//
// The signal is caught and not ignored, because child processes would inherit an ignored signal.
func SurviveBrokenPipes() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
