package filter

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
)

// decimal is a number of any size and precision: sign * 0.digits * 10^exponent. Digits neither begin nor end with 0, so
// a number has one form. Zero has the sign 0 and no digits.
//
// A big.Rat would need memory for all digits of 1e999999999.
type decimal struct {
	sign     int
	exponent int64
	digits   string
}

// parseDecimal reads a number such as -12.5e3. It returns false if text is none.
func parseDecimal(text string) (decimal, bool) {
	mantissa := strings.TrimSpace(text)
	var power int64
	if at := strings.IndexAny(mantissa, "eE"); at >= 0 {
		var err error
		// An exponent that is out of range becomes the largest or smallest of 32 bits, with room for the digits.
		if power, err = strconv.ParseInt(mantissa[at+1:], 10, 32); err != nil && !errors.Is(err, strconv.ErrRange) {
			return decimal{}, false
		}
		mantissa = mantissa[:at]
	}
	sign := 1
	if mantissa != "" && (mantissa[0] == '-' || mantissa[0] == '+') {
		if mantissa[0] == '-' {
			sign = -1
		}
		mantissa = mantissa[1:]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	digits := whole + fraction
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return decimal{}, false
	}
	significant := strings.TrimLeft(digits, "0")
	if significant == "" {
		return decimal{}, true
	}
	power += int64(len(whole) - (len(digits) - len(significant)))
	return decimal{sign, power, strings.TrimRight(significant, "0")}, true
}

// compare returns -1, 0 or 1.
func (d decimal) compare(other decimal) int {
	if d.sign != other.sign {
		return cmp.Compare(d.sign, other.sign)
	}
	return d.sign * cmp.Or(cmp.Compare(d.exponent, other.exponent), strings.Compare(d.digits, other.digits))
}
