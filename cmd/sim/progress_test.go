package main

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// timedLines records each line with the time since its start.
type timedLines struct {
	start time.Time
	mu    sync.Mutex
	lines []string
}

func (l *timedLines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, time.Since(l.start).String()+" "+strings.TrimSpace(string(p)))
	return len(p), nil
}

func TestNothingIsSilentForTenSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &timedLines{start: time.Now()}
		p := &progress{out: out}
		endLoad := p.track("loading")
		time.Sleep(5 * time.Second)
		endLoad()
		endFirst := p.track("running seed 1")
		endSecond := p.track("running seed 2")
		time.Sleep(5 * time.Second)
		endBuild := p.announce("building")
		time.Sleep(9 * time.Second)
		endBuild()
		time.Sleep(7 * time.Second)
		endFirst()
		p.printed() // the result of the seed
		time.Sleep(9 * time.Second)
		endSecond()
		time.Sleep(time.Minute)
		out.mu.Lock()
		defer out.mu.Unlock()
		require.Equal(t, []string{
			"8s still running seed 1 (3 s)",
			"10s building ...",
			"18s still building (8 s)",
			"19s finished building (9 s)",
			"34s still running seed 2 (29 s)",
		}, out.lines)
	})
}
