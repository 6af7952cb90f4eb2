// Package bytesize formats and parses sizes in bytes with units, such as "1.5 GiB".
package bytesize

import (
	"fmt"
	"math"
	"strconv"
	"strings"
)

// Size is a number of bytes. It can be the value of a flag.
type Size int64

// Max is the largest size that UnmarshalText reads.
const Max = 1 << 60

// prefixes are the first letters of the units above bytes.
const prefixes = "KMGTP"

var abbreviations = strings.NewReplacer("BYTES", "B", "BYTE", "B", "KILO", "K", "MEGA", "M", "GIGA", "G", "TERA", "T",
	"PETA", "P", "KIBI", "KI", "MEBI", "MI", "GIBI", "GI", "TEBI", "TI", "PEBI", "PI")

// String returns a rounded size without a blank, such as 1.5MiB.
func (s Size) String() string {
	value, unit := float64(s), "B"
	for i := 0; value >= 1024 && i < len(prefixes); i++ {
		value, unit = value/1024, prefixes[i:i+1]+"iB"
	}
	return strings.TrimSuffix(strconv.FormatFloat(value, 'f', 1, 64), ".0") + unit
}

// UnmarshalText reads a size such as 1000, 500MB or 1.5GiB. G alone is GiB. Units may be written out, as in HOCON.
func (s *Size) UnmarshalText(text []byte) error {
	unit := strings.TrimLeft(string(text), "0123456789.")
	value, err := strconv.ParseFloat(string(text[:len(text)-len(unit)]), 64)
	units, binary, decimal := map[string]float64{"": 1, "B": 1}, 1.0, 1.0
	for prefix := range strings.SplitSeq(prefixes, "") {
		binary, decimal = binary*1024, decimal*1000
		units[prefix], units[prefix+"I"], units[prefix+"IB"], units[prefix+"B"] = binary, binary, binary, decimal
	}
	if unit = strings.ToUpper(strings.TrimSpace(unit)); strings.Contains(unit, "BYTE") {
		unit = abbreviations.Replace(unit)
	}
	factor, known := units[unit]
	partOfAByte := factor == 1 && value < 1000 && value != math.Trunc(value) // the unit was probably forgotten
	if value *= factor; err != nil || !known || partOfAByte || value > Max || value > 0 && value < 1 {
		return fmt.Errorf("%q is not a size: write 1000000, 500MB or 1.5GiB", text)
	}
	*s = Size(value)
	return nil
}
