//go:build !unix && !wasip1

package cli

import (
	"context"
	"os"
)

// UntilSignal returns a context that nothing but release ends: this system has no signals, and the process's parent
// ends it as a whole.
func UntilSignal() (ctx context.Context, release func()) {
	return context.WithCancel(context.Background())
}

// Hangups returns a channel that receives nothing: there is no such signal here.
func Hangups() (hangups <-chan os.Signal, release func()) { return nil, func() {} }

// SurviveBrokenPipes does nothing, because a failed write raises no signal here.
func SurviveBrokenPipes() {}
