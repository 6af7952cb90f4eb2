// Package spills lets simulated hosts report why they move messages from memory to disk.
//
// Code coverage cannot show that, because all causes lead to the same commands. The patch spill-causes of package
// sim/bugs calls [Because] wherever the leader of a slot decides what a partition may keep in memory, and [Report] when
// a command of that leader has taken effect. The product itself has neither call, nor that of [NameQueue].
package spills

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
)

// Variable must be set in the environment of a program. Otherwise the program reports nothing.
const Variable = "SPILL_CAUSES"

// Cause is the limit that a partition has exceeded.
type Cause string

// The causes. If a partition exceeds several limits, the first of these counts.
const (
	Migration    Cause = "migration"     // the partition is about to move to another slot
	Shortage     Cause = "shortage"      // the host is short of memory
	WaitingBytes Cause = "waiting-bytes" // the default trigger: the partition's share of budget.WaitingBytes
	OpenMessages Cause = "open-messages" // the flag --open-messages
)

// Causes returns all causes.
func Causes() []Cause { return []Cause{WaitingBytes, OpenMessages, Shortage, Migration} }

// Count is how many whole messages were spilled to disk, and how many bodies were evicted to disk.
type Count struct {
	Spilled int `json:"spilled"`
	Evicted int `json:"evicted"`
}

// Plus returns the sum of two counts.
func (c Count) Plus(other Count) Count {
	return Count{Spilled: c.Spilled + other.Spilled, Evicted: c.Evicted + other.Evicted}
}

const (
	linePrefix = "moved to disk: "
	lineFormat = linePrefix + "%s spilled=%d evicted=%d\n"
)

// latest has the Cause of each partition's latest limit.
var latest sync.Map

// Because notes the cause of a partition's next spills and evictions.
func Because(partition any, cause Cause) { latest.Store(partition, cause) }

// Report logs how many messages a command has affected, if the command is a spill or an eviction.
func Report(partition any, isSpill, isEviction bool, messages int) {
	if os.Getenv(Variable) == "" || messages == 0 {
		return
	}
	if isSpill {
		report(os.Stderr, partition, Count{Spilled: messages})
	} else if isEviction {
		report(os.Stderr, partition, Count{Evicted: messages})
	}
}

func report(log io.Writer, partition any, count Count) {
	cause, _ := latest.Load(partition) // Read rejects a line without a cause
	fmt.Fprintf(log, lineFormat, cause, count.Spilled, count.Evicted)
}

// QueueNamed is the message of the log lines that NameQueue writes.
const QueueNamed = "names a queue"

// NameQueue logs the name of a queue, so that the simulator knows whose messages are on disk.
func NameQueue(id uint64, name string) {
	if os.Getenv(Variable) != "" {
		fmt.Fprintf(os.Stderr, "msg=%q id=%d name=%q\n", QueueNamed, id, name)
	}
}

// Read reads a line that a program has written. cause is empty if the line is about something else.
func Read(line string) (cause Cause, count Count, err error) {
	if !strings.HasPrefix(line, linePrefix) {
		return "", Count{}, nil
	}
	_, err = fmt.Sscanf(line+"\n", lineFormat, &cause, &count.Spilled, &count.Evicted)
	if err != nil || !slices.Contains(Causes(), cause) {
		return "", Count{}, fmt.Errorf("a host reports a spill without a known cause and count: %q", line)
	}
	return cause, count, nil
}
