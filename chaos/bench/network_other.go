//go:build !linux

package bench

import (
	"context"
	"errors"
	"time"
)

type slowNetwork struct{}

var errNoNetwork = errors.New("--round-trip needs Linux")

func newSlowNetwork(time.Duration) (*slowNetwork, error)          { return nil, errNoNetwork }
func (*slowNetwork) delay(string) error                           { return errNoNetwork }
func (*slowNetwork) probe(context.Context) (time.Duration, error) { return 0, errNoNetwork }

func (*slowNetwork) endDelays() error { return nil }
