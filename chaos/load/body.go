package load

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

const (
	// A body begins with stampKey and stampDigits digits, which say when its message was due.
	stampKey, escapedStampKey, stampDigits = `{"due":"`, `{\"due\":\"`, 16
	// StampBytes is how many bytes at the beginning of a body ReadStamp needs, whether the body is escaped or not.
	StampBytes = len(escapedStampKey) + stampDigits
)

// Body returns a JSON document of so many bytes, such as applications send: an order with many items. About a fifth of
// its bytes are quotes. A body that is too short for an order is a number.
func Body(size int) []byte {
	const end = "]}"
	body := fmt.Appendf(make([]byte, 0, size), `%s%0*d","items":[`, stampKey, stampDigits, 0)
	if len(body)+len(end) > size {
		return bytes.Repeat([]byte("1"), size)
	}
	names := []string{"Café crème", "Green tea", "Rye bread", "Olive oil, 1 l", "Müsli", "Dark chocolate"}
	random := rand.New(rand.NewPCG(1, 1))
	for comma := ""; ; comma = "," {
		item := fmt.Sprintf(`%s{"id":%d,"sku":"A-%d","name":"%s","price":%.2f,"tags":["food","new"]}`, comma,
			random.IntN(100_000), random.IntN(10_000), names[random.IntN(len(names))], 100*random.Float64())
		if left := size - len(body) - len(end); len(item) > left {
			return append(body, strings.Repeat(" ", left)+end...)
		}
		body = append(body, item...)
	}
}

// escape returns a Body as the content of a JSON string. Like the SDK for Python, it escapes all that is not ASCII.
func escape(body []byte) (escaped []byte) {
	for _, r := range string(body) {
		switch {
		case r == '"':
			escaped = append(escaped, `\"`...)
		case r > 0x7f:
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		default:
			escaped = append(escaped, byte(r))
		}
	}
	return escaped
}

// epoch is what stamps count from, on the monotonic clock.
var epoch = time.Now()

// stampOf returns the digits of the time in a Body, escaped or not. It returns nil if the body has none.
func stampOf(body []byte) []byte {
	for _, key := range []string{stampKey, escapedStampKey} {
		if rest, found := bytes.CutPrefix(body, []byte(key)); found && len(rest) >= stampDigits {
			return rest[:stampDigits]
		}
	}
	return nil
}

// Stamp writes the time at which a message was due into its Body, if the body is long enough.
func Stamp(body []byte, due time.Time) {
	if digits := stampOf(body); digits != nil {
		hex.Encode(digits, binary.BigEndian.AppendUint64(make([]byte, 0, 8), uint64(due.Sub(epoch))))
	}
}

// ReadStamp passes the time in a body to arrived, unless arrived is nil or the body has none.
func ReadStamp(body []byte, arrived func(due time.Time)) {
	if arrived == nil {
		return
	}
	var since [8]byte
	if n, err := hex.Decode(since[:], stampOf(body)); err == nil && n == len(since) {
		arrived(epoch.Add(time.Duration(binary.BigEndian.Uint64(since[:]))))
	}
}
