// Package knobs lets a simulated run shrink limits of the product that it would never reach.
//
// The patch knobs of package sim/bugs replaces each such limit with a call of [Value]. The product itself has only the
// constants.
package knobs

import (
	"os"
	"strconv"
)

// Knob is the variable of the environment that changes one limit.
type Knob string

// The knobs. Durations are in nanoseconds.
const (
	HotRate          Knob = "KNOB_HOT_RATE"          // requests a second from which a slot can be too busy
	HotFor           Knob = "KNOB_HOT_FOR"           // how long it must be so
	BalanceInterval  Knob = "KNOB_BALANCE_INTERVAL"  // how often the metadata hosts look at that
	Heard            Knob = "KNOB_HEARD"             // the processes whose heartbeats they keep
	Events           Knob = "KNOB_EVENTS"            // the audit records that they keep of an account
	ReleasedKeep     Knob = "KNOB_RELEASED_KEEP"     // how long a slot keeps its copy of a partition that has left
	EmptyCheckTime   Knob = "KNOB_EMPTY_CHECK_TIME"  // how long a frontend looks whether a source is empty
	PassphraseRounds Knob = "KNOB_PASSPHRASE_ROUNDS" // the work that makes a key of a passphrase
	BackupLease      Knob = "KNOB_BACKUP_LEASE"      // after how long without a renewal a machine takes over the turn
	BackupRenewal    Knob = "KNOB_BACKUP_RENEWAL"    // how often the holder of the turn renews it
	BackupWatch      Knob = "KNOB_BACKUP_WATCH"      // how often a machine inspects the backup destination
	HeadersAhead     Knob = "KNOB_HEADERS_AHEAD"     // messages of a backlog that are reloaded ahead of its consumers
	SpillDivisor     Knob = "KNOB_SPILL_DIVISOR"     // divides the thresholds above which messages move to disk
	BusyReceives     Knob = "KNOB_BUSY_RECEIVES"     // receives within 100 ms from which a leader reserves messages
)

// Set returns the entry of an environment that turns the knob.
func (k Knob) Set(value int64) string { return string(k) + "=" + strconv.FormatInt(value, 10) }

// Value returns the value of a knob in this program, or usual if it is not turned.
func Value[T ~int | ~int64](k Knob, usual T) T {
	if text := os.Getenv(string(k)); text != "" {
		value, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			panic(err)
		}
		return T(value)
	}
	return usual
}

// Divided returns a size divided by the value of a knob, but at least 1. It is for limits that keep their proportions.
func Divided(k Knob, usual int64) int64 { return max(1, usual/Value(k, int64(1))) }
