//go:build wasip1

package cli

import (
	"context"
	"os"

	"chasqui/node/virtual"
)

// UntilSignal returns a context that ends when the simulator asks the process to stop, as SIGTERM does, or with
// release.
func UntilSignal() (ctx context.Context, release func()) { return virtual.UntilAsked() }

// Hangups returns a channel that receives nothing: there is no such signal here.
func Hangups() (hangups <-chan os.Signal, release func()) { return nil, func() {} }

// SurviveBrokenPipes does nothing, because a failed write raises no signal here.
func SurviveBrokenPipes() {}
