package cli

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
)

// ParseDuration reads a duration as people give it: 90s, 1h30m, 14d, or a bare number of seconds.
func ParseDuration(text string) (time.Duration, error) {
	number, unit := text, time.Second
	if days, ok := strings.CutSuffix(text, "d"); ok {
		number, unit = days, 24*time.Hour
	}
	if n, err := strconv.ParseFloat(number, 64); err == nil && math.Abs(n)*float64(unit) < math.MaxInt64 {
		return time.Duration(n * float64(unit)), nil
	}
	d, err := time.ParseDuration(text)
	if _, meant := time.ParseDuration(text + "s"); err != nil && meant == nil {
		return 0, fmt.Errorf("%q is not a duration: did you mean %ss?", text, text)
	}
	if err != nil {
		return 0, fmt.Errorf("%q is not a duration: use a value such as 20s, 5m, 1h30m or 14d; a bare number means seconds",
			text)
	}
	return d, nil
}

const (
	// unixLeast is the least number that is a Unix time and not how many seconds ago something was: that would be
	// more than 30 years. From unixMsLeast on it counts milliseconds.
	unixLeast, unixMsLeast = 1e9, 1e11
	// unixMsMost is a time in the year 5138.
	unixMsMost = 1e14
)

// UnixTime reads the time that a bare number means, as "date +%s" prints it, where people can also give how many
// seconds ago it was. ok is false for any other text.
func UnixTime(text string) (at time.Time, ok bool) {
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || !(n >= unixLeast && n < unixMsMost) {
		return time.Time{}, false
	}
	if n < unixMsLeast {
		n *= 1000
	}
	return time.UnixMilli(int64(math.Round(n))), true
}

// ShortDuration writes a duration in the largest units that fit, as Durations reads it: 4d, 90s or 1h30m.
func ShortDuration(d time.Duration) string {
	if day := 24 * time.Hour; d >= day && d%day == 0 {
		return fmt.Sprintf("%dd", d/day)
	}
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// Durations makes a parser read all flags that are durations with ParseDuration.
func Durations() kong.Option {
	return kong.TypeMapper(reflect.TypeFor[time.Duration](),
		kong.MapperFunc(func(ctx *kong.DecodeContext, target reflect.Value) error {
			token, err := ctx.Scan.PopValue("duration")
			if err != nil {
				return err
			}
			text := fmt.Sprint(token.Value) // a configuration file gives numbers
			if at, ok := UnixTime(text); ok {
				return fmt.Errorf("%s looks like the Unix time of %s, but a duration is expected",
					text, at.UTC().Format(time.RFC3339))
			}
			d, err := ParseDuration(text)
			target.SetInt(int64(d))
			return err
		}))
}
