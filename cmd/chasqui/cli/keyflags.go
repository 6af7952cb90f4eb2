package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"time"

	"chasqui/node"
	"chasqui/node/exitcause"
	"chasqui/node/identity"
	"chasqui/node/rpc"
	"chasqui/node/secure"
)

// KeyFlags say how a process proves to the hosts of a cluster who it is, and whom it believes.
type KeyFlags struct {
	HostKey            string `json:"host_key,omitempty" group:"connection" help:"File with the private key of this process. The keys of known hosts are stored next to it." placeholder:"FILE" type:"path"`
	Pins               string `json:"pins,omitempty" group:"connection" help:"File with the keys of the hosts and operators that join without a token. See chasqui host --help." placeholder:"FILE" type:"path"`
	Join               string `json:"-" group:"connection" help:"Token from chasqui host invite. Needed only for the first start." placeholder:"TOKEN"`
	HostCertificate    string `json:"-" group:"connection" help:"PEM file with a certificate issued by an --authority, used instead of a token. --pins must list the metadata hosts." placeholder:"FILE" type:"path"`
	HostCertificateKey string `json:"-" group:"connection" help:"PEM file with the private key for --host-certificate." placeholder:"FILE" type:"path"`
	PlainCluster       bool   `json:"plain_cluster,omitempty" group:"connection" help:"Connect to hosts without TLS and without authentication. Must be set on all hosts. Use only on trusted networks."`
}

var errStranger = Misconfigured("hosts authenticate each other over TLS: invite this host and start it with the " +
	"token (--join, see chasqui host --help), or pass --pins with the keys of all hosts, or use --plain-cluster on a " +
	"trusted network")

// joinPatience bounds how long a host tries to join.
const joinPatience = 20 * time.Second

// Open returns a network over that of host which reaches the other hosts as self, at address if they connect to it. It
// returns nil if there is to be no TLS. A host that has no key yet gets one: in its data folder, unless --host-key
// names another place.
func (f *KeyFlags) Open(g *Global, host node.Host, self rpc.Peer, address string) (*secure.Network, error) {
	switch {
	case f.PlainCluster && (f.Pins != "" || f.Join != "" || f.HostCertificate != ""):
		return nil, Misconfigured(
			"--plain-cluster excludes --pins, --join and --host-certificate: without TLS, hosts do not verify keys",
		)
	case f.PlainCluster:
		return nil, nil
	}
	data := host.Disk
	host, store, err := f.place(g, host)
	if err != nil {
		return nil, err
	}
	key, err := secure.LoadKey(host, f.keyName())
	if errors.Is(err, fs.ErrNotExist) {
		if self.Role == secure.Operator && f.Join == "" && f.HostCertificate == "" {
			return nil, fmt.Errorf("--host-key %s: there is no such file; create a key with \"chasqui host key\", "+
				"or ask another operator for a token (--join)", f.HostKey)
		}
		key, err = secure.MakeKey(host, f.keyName())
	}
	if err != nil {
		return nil, err
	}
	known, err := store.Load()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf(
			"read the keys of known hosts: %w; the file %s can be deleted if you pass --pins or a new token%s", err,
			store.Name, exitcause.KnownDamaged.Tag(),
		)
	}
	if f.Join != "" || f.HostCertificate != "" {
		if key, known, err = f.join(g, host, data, store, key, known, self, address); err != nil {
			return nil, fmt.Errorf("join the cluster: %w", err)
		}
	}
	if known == nil && f.Pins == "" {
		return nil, errStranger
	}
	network := secure.New(host, key, nil)
	network.PersistTo(store, known)
	if f.Pins != "" {
		if err := f.followPins(g, host, network); err != nil {
			return nil, err
		}
	}
	if me, ok := network.Self(); !ok || me.Role != self.Role || self.ID != "" && me.ID != self.ID {
		line := secure.Pin{Peer: rpc.Peer{Role: self.Role, ID: cmp.Or(self.ID, "NAME")}, Address: address,
			Fingerprint: key.Fingerprint}
		return nil, Misconfigured("the cluster does not know the key of this process. Join with a token "+
			"(chasqui host invite %s %s %s), or add this line to the --pins file of every host:\n\n  %s",
			line.ID, line.Role, line.Address, line)
	}
	return network, nil
}

// place returns host with the disk on which the key is, and where the process keeps whom it knows.
func (f *KeyFlags) place(g *Global, host node.Host) (node.Host, secure.Store, error) {
	if f.HostKey != "" {
		disk, err := OpenFolder(g, filepath.Dir(f.HostKey))
		if err != nil {
			return host, secure.Store{}, fmt.Errorf("--host-key %s: %w", f.HostKey, err)
		}
		host.Disk = disk
	}
	switch {
	case host.Disk != nil:
	case f.Join == "" && f.Pins == "":
		return host, secure.Store{}, errStranger
	default:
		return host, secure.Store{},
			Misconfigured("pass --host-key with a file for the key of this process, which has no data directory to store it in")
	}
	return host, secure.Store{Disk: host.Disk, Name: f.keyName() + identity.KnownSuffix}, nil
}

func (f *KeyFlags) keyName() string {
	if f.HostKey == "" {
		return identity.KeyName
	}
	return filepath.Base(f.HostKey)
}

// join lets a host join with its token, unless it has done so. A host whose key was revoked gets another one.
func (f *KeyFlags) join(g *Global, host node.Host, data node.Disk, store secure.Store, key *secure.Key,
	known *secure.Known, self rpc.Peer, address string) (*secure.Key, *secure.Known, error) {
	token, err := f.token(g, self, address)
	if err != nil {
		return nil, nil, err
	}
	if known != nil && known.JoinedWith(token, key) {
		return key, known, nil
	}
	if token.Peer != self && f.isMember(g, key, known, secure.Pin{Peer: self, Address: address}) {
		host.Log.Warn("ignored a token for another host: this host is already a member of the cluster",
			"token_for", token.ID, "role", token.Role)
		return key, known, nil
	}
	if token.Role != self.Role || self.ID != "" && token.ID != self.ID || token.Address != address {
		return nil, nil, Misconfigured("the token is for %s %s at %s, but this is %s %s at %s: the token was not used",
			token.Role, token.ID, token.Address, self.Role, self.ID, address)
	}
	// The token is good for one key. So that key, and what is known, must be on the disk first.
	if known == nil {
		known = &secure.Known{Pins: token.Metadata}
	}
	if err := store.Save(known); err != nil {
		return nil, nil, fmt.Errorf("write the known hosts next to the key: %w", err)
	}
	ctx, cancel := context.WithTimeout(host.Tasks.Context(), joinPatience)
	defer cancel()
	joined, err := secure.Join(ctx, host, key, token)
	if revoked := new(secure.RevokedError); errors.As(err, &revoked) {
		if isDirectory(data, revoked.Removed) {
			return nil, nil, Misconfigured("host %s was removed from the cluster, so its data directory cannot be reused. The "+
				"token was not used: start the host with it on an empty data directory. If the host was given up, "+
				"keep the old directory, because chasqui export can read its messages%s", token.ID, exitcause.Removed.Tag())
		}
		if key, err = secure.MakeKey(host, f.keyName()); err != nil {
			return nil, nil, err
		}
		joined, err = secure.Join(ctx, host, key, token)
	}
	// its certificate was renewed, and it has joined with the one before
	if err != nil && token.Certificate != nil && known.Has(key) {
		host.Log.Warn("the new certificate was not accepted; the cluster still knows the key of this host", "error", err)
		return key, known, nil
	}
	if err != nil && ctx.Err() == nil { // a metadata host has declined
		err = Misconfigured("%w%s", err, anotherToken(token))
	}
	if err != nil {
		return nil, nil, err
	}
	if self.Role != secure.Operator {
		host.Log.Info("joined the cluster", "role", token.Role)
	}
	return key, joined, store.Save(joined)
}

// isDirectory reports whether a data directory has an incarnation with this number. data is nil if a role has none.
func isDirectory(data node.Disk, number uint64) bool {
	if data == nil || number == 0 {
		return false
	}
	owner, err := identity.Owner(data)
	if err != nil {
		return false // the directory was claimed before, so this does not happen; the registration checks it again
	}
	own, err := owner.Number()
	return err == nil && own == number
}

// anotherToken says how the owner of a token that was declined gets another one.
func anotherToken(token *secure.Token) string {
	invite := fmt.Sprintf("chasqui host invite %s %s %s", token.ID, token.Role, token.Address)
	switch {
	case token.Certificate != nil:
		return ""
	case token.Role == secure.FounderRoles:
		invite = fmt.Sprintf("chasqui host invite %s --role metadata+all", token.ID)
	case token.Role == secure.TiebreakerRoles:
		invite = fmt.Sprintf("chasqui host invite %s --role tiebreaker", token.ID)
	case token.Role == secure.AllRoles:
		invite = fmt.Sprintf("chasqui host invite %s --role all", token.ID)
	case token.Role == secure.ManagerRoles:
		invite = "chasqui cell add, with the cell and its first three machines"
	}
	return fmt.Sprintf(".\nIf %s has lost its key, or has never joined, start it with a new token from:\n\n"+
		"  chasqui host revoke %[1]s\n  %s%s", token.ID, invite, exitcause.NeedsInvitation.Tag())
}

// isMember reports whether the key of this process is accepted for exactly the role, id and address of self, as far
// as the process knows.
func (f *KeyFlags) isMember(g *Global, key *secure.Key, known *secure.Known, self secure.Pin) bool {
	self.Fingerprint = key.Fingerprint
	var pins []secure.Pin
	if f.Pins != "" {
		_, pins, _ = f.readPins(g) // Open reads them again, and says what is wrong
	}
	if known != nil {
		if slices.Contains(known.Revoked, key.Fingerprint) {
			return false
		}
		pins = append(pins, known.Pins...)
	}
	return slices.Contains(pins, self)
}

// token returns the token with which the process can join, or one with its certificate.
func (f *KeyFlags) token(g *Global, self rpc.Peer, address string) (*secure.Token, error) {
	if f.Join != "" {
		token, err := secure.ParseToken(f.Join)
		if err != nil {
			return nil, Misconfigured("--join: %w", err)
		}
		return token, nil
	}
	if f.HostCertificateKey == "" || f.Pins == "" {
		return nil, Misconfigured("--host-certificate needs --host-certificate-key, and a --pins file that lists the " +
			"metadata hosts")
	}
	certificate, err := ReadFile(g, f.HostCertificate)
	if err != nil {
		return nil, Misconfigured("--host-certificate: %w", err)
	}
	key, err := ReadFile(g, f.HostCertificateKey)
	if err != nil {
		return nil, Misconfigured("--host-certificate-key: %w", err)
	}
	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return nil, fmt.Errorf("--host-certificate %s and --host-certificate-key %s: %w", f.HostCertificate,
			f.HostCertificateKey, err)
	}
	if self.ID == "" && len(pair.Leaf.URIs) == 1 { // an operator is called as his certificate says
		self.ID = path.Base(pair.Leaf.URIs[0].Path)
	}
	_, pins, err := f.readPins(g)
	if err != nil {
		return nil, err
	}
	pins = slices.DeleteFunc(pins, func(p secure.Pin) bool { return p.Role != secure.MetadataHost })
	return &secure.Token{Peer: self, Address: address, Metadata: pins, Certificate: &pair}, nil
}

// readPins reads the file of --pins, which is in folder.
func (f *KeyFlags) readPins(g *Global) (folder node.Disk, pins []secure.Pin, err error) {
	folder, err = OpenFolder(g, filepath.Dir(f.Pins))
	if err == nil {
		pins, err = secure.ReadPins(folder, filepath.Base(f.Pins))
	}
	if err != nil {
		return nil, nil, Misconfigured("--pins %s: %w", f.Pins, err)
	}
	return folder, pins, nil
}

// followPins gives a network the keys in the file of --pins, and keeps up with the file.
func (f *KeyFlags) followPins(g *Global, host node.Host, network *secure.Network) error {
	folder, pins, err := f.readPins(g)
	if err != nil {
		return err
	}
	network.SetPins(pins)
	host.Tasks.Go("follow the pins", func(ctx context.Context) { network.FollowFile(ctx, folder, filepath.Base(f.Pins)) })
	return nil
}
