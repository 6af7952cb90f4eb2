//go:build !wasip1

package app

// An image from scratch has no certificates of authorities, and without them AWS KMS is unreachable, for example. This
// package has those of Mozilla, which are used only where the system has none.
import _ "golang.org/x/crypto/x509roots/fallback"
