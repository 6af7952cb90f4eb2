package cli

import (
	"bytes"
	"fmt"
	"strconv"
	"time"
)

// Moment is a time on the command line: 2026-10-14T08:00:00Z, a Unix time, or 24h for a day ago.
type Moment struct {
	at  time.Time
	ago time.Duration
	// precision is the unit in which at was written.
	precision time.Duration
}

// UnmarshalText reads a time, or a duration.
func (m *Moment) UnmarshalText(text []byte) (err error) {
	m.precision = time.Second
	if bytes.ContainsAny(text, ".,") {
		m.precision = time.Millisecond
	}
	if at, ok := UnixTime(string(text)); ok {
		m.at = at
		if string(text) == strconv.FormatInt(at.UnixMilli(), 10) {
			m.precision = time.Millisecond
		}
		return nil
	}
	if m.ago, err = ParseDuration(string(text)); err == nil && m.ago > 0 {
		return nil
	}
	if m.at, err = time.ParseInLocation(time.DateTime, string(text), time.Local); err == nil {
		return nil // as tables show it
	}
	if m.at, err = time.Parse(time.RFC3339, string(text)); err != nil {
		return fmt.Errorf("%q is not a time: use a timestamp such as 2026-10-14T08:00:00Z, "+
			"or a duration before now such as 24h", text)
	}
	return nil
}

// Time returns the time, which is zero if none was given.
func (m *Moment) Time(now time.Time) time.Time {
	if m.ago > 0 {
		return now.Add(-m.ago)
	}
	return m.at
}

// End is Time for the exclusive end of a range. The range includes the whole second or millisecond that a timestamp
// names, because tables cut off the fraction, and a time that is copied from a row must select that row.
func (m *Moment) End(now time.Time) time.Time {
	if m.at.IsZero() {
		return m.Time(now)
	}
	return m.at.Add(m.precision)
}

// IsRelative reports whether the time was given as a duration before now.
func (m *Moment) IsRelative() bool { return m.ago > 0 }
