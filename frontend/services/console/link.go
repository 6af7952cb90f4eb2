package console

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
	"time"
)

// LinkValid is how long a login link can be used.
const LinkValid = 12 * time.Hour

// Link returns the address of a console with a token that logs an operator in. base is the scheme and host of the
// console, and operator names who it is for in the audit trail. The token is
//
//	base64url(operator) "." seconds since 1970 at which it ends [".read-only"] "." base64url(HMAC-SHA256 of all before)
//
// A read-only link lets an operator see everything, and change nothing.
//
// It stands after a #, so browsers do not send it with a request for the page, and it gets into no log.
func Link(secret []byte, base, operator string, readOnly bool, now time.Time) string {
	text := base64.RawURLEncoding.EncodeToString([]byte(operator)) + "." + strconv.FormatInt(now.Add(LinkValid).Unix(), 10)
	if readOnly {
		text += readOnlyMark
	}
	return strings.TrimSuffix(base, "/") + Path + "#login=" + signed(secret, text)
}

const readOnlyMark = ".read-only"

func authenticate(secret []byte, text string) []byte {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}

// signed returns a text with its HMAC behind a dot.
func signed(secret []byte, text string) string {
	return text + "." + base64.RawURLEncoding.EncodeToString(authenticate(secret, text))
}

// verified returns the text of a token. ok is false unless one of the secrets has signed it.
func verified(secrets [][]byte, token string) (text string, ok bool) {
	text = token[:max(0, strings.LastIndexByte(token, '.'))]
	return text, slices.ContainsFunc(secrets, func(secret []byte) bool {
		return hmac.Equal([]byte(token), []byte(signed(secret, text)))
	})
}

// readToken returns the operator that a token is for, and whether it is read-only. ok is false if the token is
// forged or has ended.
func readToken(secrets [][]byte, token string, now time.Time) (operator string, readOnly, ok bool) {
	text, ok := verified(secrets, token)
	if !ok {
		return "", false, false
	}
	text, readOnly = strings.CutSuffix(text, readOnlyMark)
	name, until, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(until, 10, 64)
	decoded, err2 := base64.RawURLEncoding.DecodeString(name)
	return string(decoded), readOnly, err == nil && err2 == nil && now.Unix() < seconds
}
