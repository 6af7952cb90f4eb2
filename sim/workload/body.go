package workload

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"chasqui/node/filler"
)

// A body begins with a token that is unique in the run and ends in padding, with a checksum of both between them:
//
//	+-------+---+--------------------+---+---------+
//	| token | _ | CRC-32, 8 hex      | _ | padding |      _ is one space
//	+-------+---+--------------------+---+---------+
//
// The history has the token alone.

// paddingText is what padding is cut from: plain text, and characters that JSON or UTF-8 write in special ways.
const paddingText = "El chasqui corre de tambo en tambo; \"nada\" se pierde\\\tni <se> repite & llega: " +
	"ñandú, quipu, 山, 🏔.\n"

// Canary is in the token of every message, because the name of its producer is. So it is in all bodies, attributes and
// deduplication ids, and nowhere else. Finding it means that a message is not encrypted.
const Canary = "producer-"

// tokenMax bounds tokens, in bytes.
const tokenMax = 64

// newBody returns a body of about the given number of bytes: as many as the token needs if that is more, and up to 3
// bytes less because a character is not split.
func newBody(token string, bytes int, random *rand.Rand) string {
	room := bytes - len(token) - 10
	var padding strings.Builder
	if room > 0 {
		runes := []rune(paddingText)
		first := random.IntN(len(runes))
		if first%2 == 1 && room > len(paddingText) { // half of the bodies cannot be compressed
			padding.WriteString(filler.Text(room - len(paddingText)))
		}
		for i := first; ; i = (i + 1) % len(runes) {
			if padding.Len()+utf8.RuneLen(runes[i]) > room {
				break
			}
			padding.WriteRune(runes[i])
		}
	}
	return bodyWith(token, padding.String())
}

func bodyWith(token, padding string) string {
	return token + " " + checksum(token, padding) + " " + padding
}

// narrowed returns a body without the characters above U+FFFF.
func narrowed(body string) string {
	parts := strings.SplitN(body, " ", 3) // as the figure above has them
	padding := strings.Map(func(r rune) rune {
		if r > '\uFFFF' {
			return -1
		}
		return r
	}, parts[2])
	return bodyWith(parts[0], padding)
}

// TokenOf returns the token of a body, which is what histories have of it; false if newBody has not made the body.
func TokenOf(body string) (string, bool) {
	token, rest, found := strings.Cut(body, " ")
	if !found {
		return "", false
	}
	sum, padding, found := strings.Cut(rest, " ")
	if !found || sum != checksum(token, padding) {
		return "", false
	}
	return token, true
}

// BodiesIn returns the tokens of all bodies whose beginning is in some bytes.
func BodiesIn(p []byte) []string {
	var tokens []string
	for {
		at := bytes.Index(p, []byte(Canary))
		if at < 0 {
			return tokens
		}
		p = p[at:]
		end := slices.IndexFunc(p[:min(len(p), tokenMax)], func(b byte) bool { return b <= ' ' || b > '~' })
		if end > 0 && len(p) > end+9 && p[end] == ' ' && p[end+9] == ' ' {
			tokens = append(tokens, string(p[:end]))
		}
		p = p[len(Canary):]
	}
}

// markedSuffix ends the tokens of messages that have a message attribute, markAttribute, with the token as its value.
// With fullSuffix they have as many attributes as there can be, with the longest names, and two are binary.
const (
	markedSuffix  = "+"
	fullSuffix    = "*" + markedSuffix
	markAttribute = "Token"
)

// marks returns the message attributes of a message.
func marks(token string) map[string]attributeValue {
	if !strings.HasSuffix(token, markedSuffix) {
		return nil
	}
	attributes := map[string]attributeValue{markAttribute: {DataType: "String", StringValue: token}}
	binaryTypes := []string{"Binary", "Binary.gzip"}
	for i := 1; i < attributesMax && strings.HasSuffix(token, fullSuffix); i++ {
		name := "X" + stretched(strconv.Itoa(i), attributeNameMax-1) // as HTTP writes it in a header
		if attributes[name] = attributes[markAttribute]; i <= len(binaryTypes) {
			value := base64.StdEncoding.EncodeToString([]byte("\x00\xff" + token))
			attributes[name] = attributeValue{DataType: binaryTypes[i-1], BinaryValue: value}
		}
	}
	return attributes
}

// marksDigest is the digest of a message's attributes as SQS defines it: of name, type and value with their lengths,
// and of what the value is.
func marksDigest(token string) string {
	if len(marks(token)) == 0 {
		return ""
	}
	var text []byte
	for _, part := range []string{markAttribute, "String", token} {
		if part == token {
			text = append(text, 1) // a text, not bytes
		}
		text = append(binary.BigEndian.AppendUint32(text, uint32(len(part))), part...)
	}
	return digest(string(text))
}

// poisonous reports whether the message with a token is among a share that no consumer can process.
func poisonous(token string, share float64) bool {
	return float64(crc32.ChecksumIEEE([]byte("poison "+token))%1000) < share*1000
}

func checksum(token, padding string) string {
	sum := crc32.ChecksumIEEE([]byte(token))
	return fmt.Sprintf("%08x", crc32.Update(sum, crc32.IEEETable, []byte(" "+padding)))
}
