package secure

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/msgpack"
)

// The files in which a host keeps public keys have a checksum. A flipped bit would otherwise lock out a peer, or hide
// revocations behind a version that is too high. Earlier releases write no checksum and must read these files, so the
// checksum stands where they ignore it: in a comment, or as a revoked fingerprint that no key has.
const checksumPrefix = "crc32:"

var errChecksum = errors.New("the content does not match its checksum")

func checksum(content []byte) string {
	return fmt.Sprintf("%s%08x", checksumPrefix, crc32.ChecksumIEEE(content))
}

// encodeKnown returns the content of a Store. A full list of revoked keys has no room for the checksum.
// Unverified keys get none, because it would hide their damage.
func encodeKnown(known Known) []byte {
	if len(known.Revoked) < KnownMax && !known.unverified {
		known.Revoked = append(slices.Clip(known.Revoked), checksum(msgpack.Encode(&known)))
	}
	return msgpack.Encode(&known)
}

func decodeKnown(content []byte) (*Known, error) {
	known := new(Known)
	if err := msgpack.Decode(content, known); err != nil {
		return nil, err
	}
	last := len(known.Revoked) - 1
	if last < 0 || !strings.HasPrefix(known.Revoked[last], checksumPrefix) {
		known.unverified = true
		return known, nil
	}
	stored := known.Revoked[last]
	known.Revoked = append([]string(nil), known.Revoked[:last]...)
	if stored != checksum(msgpack.Encode(known)) { // so a later field of Known must be left out while it is empty
		return nil, errChecksum
	}
	return known, nil
}

// formatFounders is FormatPins with a checksum.
func formatFounders(pins []Pin) []byte {
	content := FormatPins(pins)
	return fmt.Appendf(content, "# %s\n", checksum(content))
}

// readFounders is loadFounders with advice.
func readFounders(disk node.Disk, name string) ([]Pin, error) {
	pins, err := loadFounders(disk, name)
	if err != nil {
		return nil, adviseCopy(err, name)
	}
	return pins, nil
}

// loadFounders is ReadPins for a file with a checksum. The checksum covers only the pins, so line ends may change.
func loadFounders(disk node.Disk, name string) ([]Pin, error) {
	content, err := identity.ReadFile(disk, name, pinsBytesMax)
	if err != nil {
		return nil, err
	}
	pins, err := ParsePins(content)
	if err == nil && bytes.Contains(content, []byte("# "+checksumPrefix)) &&
		!bytes.Contains(content, []byte(checksum(FormatPins(pins)))) {
		err = errChecksum
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return pins, nil
}
