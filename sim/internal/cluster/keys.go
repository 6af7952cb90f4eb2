package cluster

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"strings"

	"chasqui/sim/internal/pki"
	"chasqui/sim/scenario"
)

// Files on the disks of hosts that know one another by their keys.
const (
	hostKeyName = "host-key"
	PinsName    = "pins"
	// knownName has the keys of which a host has learnt since.
	knownName = hostKeyName + ".known"
	// identityName is the file by which a data folder belongs to its host.
	identityName = "identity"
	// OwnKeyName is the thief's own key, as an operator.
	OwnKeyName = "own-key"
)

// hostKey is the key of a host: the file that holds it, and its fingerprint.
type hostKey struct {
	file        []byte
	fingerprint string
}

// makeHostKey draws the key of a host.
func (f *Files) makeHostKey(name string) hostKey {
	private := ed25519.NewKeyFromSeed(f.drawSecret("host-key/"+name, ed25519.SeedSize))
	file := pki.Must(x509.MarshalPKCS8PrivateKey(private))
	public := pki.Must(x509.MarshalPKIXPublicKey(private.Public()))
	sum := sha256.Sum256(public)
	return hostKey{pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: file}),
		"SHA256:" + base64.RawStdEncoding.EncodeToString(sum[:])}
}

// hostFiles returns the key of a host and the keys of all others, as a person puts them on its disk. The thief has a
// balancer's key, and tells the program that it is an operator's.
func (f *Files) hostFiles(p scenario.Host) map[string][]byte {
	if !f.Scenario.Topology.Secured || p.Joins() {
		return nil
	}
	t := &f.Scenario.Topology
	stolen := t.Of(scenario.RoleBalancer)[0].Name
	steals := p.Role == scenario.RoleConsole && t.Of(scenario.RoleConsole)[ThiefConsole(f.Scenario)] == p
	owner := p.Name
	if steals {
		owner = stolen
	}
	var pins strings.Builder
	for _, other := range t.Hosts() {
		role, address := other.Role, other.RPC()
		if role == scenario.RoleConsole || steals && other.Name == stolen {
			role, address = "operator", "-"
		}
		if role != scenario.RoleClient && role != scenario.RoleApplication && !other.Joins() {
			fmt.Fprintln(&pins, other.Name, role, address, f.makeHostKey(other.Name).fingerprint)
		}
	}
	files := map[string][]byte{hostKeyName: f.makeHostKey(owner).file, PinsName: []byte(pins.String())}
	if steals {
		files[OwnKeyName] = f.makeHostKey(p.Name).file
	}
	return files
}

// keyFlags say how a program proves to others who it is.
func keyFlags(t *scenario.Topology) []string {
	if !t.Secured {
		return []string{"--plain-cluster"}
	}
	return []string{"--host-key=/data/" + hostKeyName, "--pins=/data/" + PinsName}
}
