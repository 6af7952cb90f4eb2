package load

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"
)

const (
	// A body begins with stampKey and stampDigits digits, which say when its message was due.
	stampKey, escapedStampKey, stampDigits = `{"due":"`, `{\"due\":\"`, 16
	// StampBytes is how many bytes at the beginning of a body ReadStamp needs, whether the body is escaped or not.
	StampBytes = len(escapedStampKey) + stampDigits
)

// Bodies describes the bodies that a client sends. Each is a JSON document, or a number if it is too short for one.
type Bodies struct {
	Bytes int
	// Random bodies hold base64 of random bytes, which a fast compressor cannot shrink. The others are orders with many
	// items, such as applications send. About a fifth of their bytes are quotes.
	Random bool
}

// Clients take turns at up to variantsMax different bodies. Large bodies have fewer variants, about variantBytes in
// all, but at least two.
const variantsMax, variantBytes = 251, 4 << 20

// variant is a body, as it is and as the content of a JSON string.
type variant struct{ plain, escaped []byte }

// variantsByBodies maps Bodies to their []variant, which all clients share.
var variantsByBodies sync.Map

func (b Bodies) variants() []variant {
	if known, ok := variantsByBodies.Load(b); ok {
		return known.([]variant)
	}
	all := make([]variant, min(variantsMax, max(2, variantBytes/b.Bytes)))
	for i := range all {
		body := b.generate(rand.New(rand.NewPCG(uint64(i), 1)))
		all[i] = variant{plain: body, escaped: escape(body)}
	}
	variantsByBodies.Store(b, all)
	return all
}

func (b Bodies) generate(random *rand.Rand) []byte {
	start, end := `"items":[`, "]}"
	if b.Random {
		start, end = `"data":"`, `"}`
	}
	body := fmt.Appendf(make([]byte, 0, b.Bytes), `%s%0*d",%s`, stampKey, stampDigits, 0, start)
	room := b.Bytes - len(body) - len(end)
	switch {
	case room < 0:
		return bytes.Repeat([]byte("1"), b.Bytes)
	case b.Random:
		body = append(body, randomText(random, room)...)
	default:
		body = append(body, items(random, room)...)
	}
	return append(body, end...)
}

// randomText returns so many random characters of base64.
func randomText(random *rand.Rand, size int) string {
	const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
	text := make([]byte, size)
	for i := range text {
		text[i] = alphabet[random.IntN(len(alphabet))]
	}
	return string(text)
}

// items returns the items of an order, padded with spaces to a size.
func items(random *rand.Rand, size int) []byte {
	names := []string{"Café crème", "Green tea", "Rye bread", "Olive oil, 1 l", "Müsli", "Dark chocolate"}
	var all []byte
	for comma := ""; ; comma = "," {
		item := fmt.Sprintf(`%s{"id":%d,"sku":"A-%d","name":"%s","price":%.2f,"tags":["food","new"]}`, comma,
			random.IntN(100_000), random.IntN(10_000), names[random.IntN(len(names))], 100*random.Float64())
		if left := size - len(all); len(item) > left {
			return append(all, strings.Repeat(" ", left)...)
		}
		all = append(all, item...)
	}
}

// Source yields the bodies of one client.
type Source struct {
	variants []variant
	next     int
}

// Source returns the bodies of the client with a number.
func (b Bodies) Source(number int) *Source { return &Source{variants: b.variants(), next: number} }

func (s *Source) take() variant {
	s.next++
	return s.variants[s.next%len(s.variants)]
}

// Append appends the next body to buffer, with the time at which its message was due.
func (s *Source) Append(buffer []byte, due time.Time) []byte {
	return appendStamped(buffer, s.take().plain, due)
}

// appendEscaped is like Append, but appends the body as the content of a JSON string.
func (s *Source) appendEscaped(buffer []byte, due time.Time) []byte {
	return appendStamped(buffer, s.take().escaped, due)
}

// escape returns a body as the content of a JSON string. Like the SDK for Python, it escapes all that is not ASCII.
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

// stampOf returns the digits of the time in a body, escaped or not. It returns nil if the body has none.
func stampOf(body []byte) []byte {
	for _, key := range []string{stampKey, escapedStampKey} {
		if rest, found := bytes.CutPrefix(body, []byte(key)); found && len(rest) >= stampDigits {
			return rest[:stampDigits]
		}
	}
	return nil
}

// appendStamped appends a body, with the time at which its message was due if the body is long enough.
func appendStamped(buffer, body []byte, due time.Time) []byte {
	start := len(buffer)
	buffer = append(buffer, body...)
	if digits := stampOf(buffer[start:]); digits != nil {
		hex.Encode(digits, binary.BigEndian.AppendUint64(make([]byte, 0, 8), uint64(due.Sub(epoch))))
	}
	return buffer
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
