// Package filler makes bodies for benchmarks and tests. Frontends compress bodies, so a repeated character would fill
// neither a network link nor a disk.
package filler

import (
	"encoding/base64"
	"math/rand/v2"
)

// Text returns so many letters, digits, hyphens and underscores, which a frontend cannot compress. The text is the same
// in each call.
func Text(length int) string {
	random := make([]byte, base64.RawURLEncoding.DecodedLen(length)+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(random) // it never fails
	return base64.RawURLEncoding.EncodeToString(random)[:length]
}
