package secure

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"net"
	"slices"
	"strings"

	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/rpc"
	"chasqui/node/textfile"
)

// The roles of hosts are named as the commands that run them. Operator is the role of people and their programs.
const (
	Operator     = "operator"
	MetadataHost = "metadata"
	// Manager is the role of a host that manages the backend hosts of one cell.
	Manager     = "manager"
	BackendHost = "backend"
)

var roles = []string{MetadataHost, Manager, BackendHost, "frontend", "tls", "balancer", Operator}

// The roles of hosts that run everything in one process (chasqui serve).
const (
	// FounderRoles are the roles of the hosts that have founded the cluster. Commands on these machines use the key of the
	// host.
	FounderRoles = MetadataHost + "+" + AllRoles + "+" + Operator
	// AllRoles are the roles of the other hosts.
	AllRoles = "backend+frontend+balancer"
	// ManagerRoles are the roles of the first hosts of a further cell.
	ManagerRoles = Manager + "+" + AllRoles
	// TiebreakerRoles are the roles of the machine at a third place. It is no frontend, so no host gives it the keyring.
	TiebreakerRoles = MetadataHost + "+" + BackendHost + "+" + Operator
)

// Pin binds a key to an identity and an address. A file of pins has one line for each:
//
//	# id        role      address          fingerprint of the key
//	metadata-1  metadata  10.0.0.1:9351    SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU
//	alice       operator  -                SHA256:...
//
// Several lines may have one id and one address: then the host may use any of their keys. A key has several lines if
// its host is reached at several addresses.
type Pin struct {
	rpc.Peer
	// Address is where other hosts reach the host, exactly as they dial it. It is "-" if no host dials it.
	Address     string
	Fingerprint string
}

// NoAddress is the address of a peer that is never dialed.
const NoAddress = "-"

// String returns the line of the pin.
func (p Pin) String() string {
	return fmt.Sprintf("%s %s %s %s", p.ID, p.Role, p.Address, p.Fingerprint)
}

const (
	// pinsBytesMax bounds a file of pins. That is enough for ten thousand.
	pinsBytesMax = 1 << 20
	pinFields    = 4
)

// ReadPins reads a file of pins; fs.ErrNotExist if there is none.
func ReadPins(disk node.Disk, name string) ([]Pin, error) {
	content, err := identity.ReadFile(disk, name, pinsBytesMax)
	if err != nil {
		return nil, err
	}
	pins, err := ParsePins(content)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return pins, nil
}

// FormatPins returns the content of a file of pins.
func FormatPins(pins []Pin) []byte {
	var b bytes.Buffer
	b.WriteString("# id, role, address, fingerprint of the key\n")
	for _, p := range pins {
		fmt.Fprintln(&b, p)
	}
	return b.Bytes()
}

// ParsePins reads the content of a file of pins, which has at least one.
func ParsePins(content []byte) ([]Pin, error) {
	text, err := textfile.DecodeASCII(content)
	if err != nil {
		return nil, err
	}
	var pins []Pin
	number := 0
	for line := range strings.Lines(string(text)) {
		number++
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		if len(fields) != pinFields {
			return nil, fmt.Errorf("line %d has %d words, want an id, a role, an address and a fingerprint", number, len(fields))
		}
		pin := Pin{Peer: rpc.Peer{ID: fields[0], Role: fields[1]}, Address: fields[2], Fingerprint: fields[3]}
		if err := pin.validate(); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
		if slices.ContainsFunc(pins, func(p Pin) bool { return p.Fingerprint == pin.Fingerprint && p.Peer != pin.Peer }) {
			return nil, fmt.Errorf("line %d: another line assigns this key to a different host", number)
		}
		pins = append(pins, pin)
	}
	if len(pins) == 0 {
		return nil, fmt.Errorf("line %d: the file ends without a pin", number)
	}
	return pins, nil
}

func (p Pin) validate() error {
	for role := range strings.SplitSeq(p.Role, "+") {
		if !slices.Contains(roles, role) {
			return fmt.Errorf("%q is not a role: the roles are %s", role, strings.Join(roles, ", "))
		}
	}
	if _, _, err := net.SplitHostPort(p.Address); err != nil && p.Address != NoAddress {
		return fmt.Errorf("%q is not an address: give HOST:PORT, or %s if no host connects to it", p.Address, NoAddress)
	}
	hash, named := strings.CutPrefix(p.Fingerprint, fingerprintPrefix)
	if sum, err := base64.RawStdEncoding.DecodeString(hash); !named || err != nil || len(sum) != 32 {
		return fmt.Errorf("%q is not a fingerprint: expected %s followed by 43 characters", p.Fingerprint,
			fingerprintPrefix)
	}
	return nil
}
