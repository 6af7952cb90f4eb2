package accounts

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/frontend/encryption"
	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/identity"
	"chasqui/node/textfile"
)

// PassphraseFlag names the file with a passphrase.
type PassphraseFlag struct {
	Passphrase string `help:"File with the passphrase, or - for standard input." type:"path" required:"" placeholder:"FILE"`
}

// Text returns the passphrase.
func (p *PassphraseFlag) Text(g *cli.Global) (string, error) {
	content, err := cli.ReadBytes(g, p.Passphrase)
	if err != nil {
		return "", cli.Misused("--passphrase: %w", err)
	}
	return decodePassphrase(content)
}

func decodePassphrase(content []byte) (string, error) {
	text, err := textfile.DecodeVerbatim(content)
	if err != nil {
		return "", fmt.Errorf("--passphrase: %w", err)
	}
	// White space around a passphrase is invisible, and password managers often drop it.
	passphrase := strings.ReplaceAll(strings.TrimSpace(string(text)), "\r\n", "\n")
	if passphrase == "" {
		return "", errors.New("--passphrase: the file is empty")
	}
	return passphrase, nil
}

// recordTimeout bounds the attempt to record an export. The export itself needs no cluster.
const recordTimeout = 5 * time.Second

type keyringExportCommand struct {
	File             string `arg:"" help:"Keyring file." type:"path"`
	Copy             string `arg:"" help:"File to write, or - for standard output." type:"path"`
	PassphraseFlag   `embed:""`
	cli.ClusterFlags `embed:""`
}

// Help is shown by chasqui keyring export --help.
func (*keyringExportCommand) Help() string {
	return `Store the copy and the passphrase separately, on other machines. Anyone who has both can decrypt all messages.
You need a new copy after each key rotation. With "chasqui keyring set-passphrase", backups carry such a copy instead.

The command replaces no file other than an earlier copy. If that copy has other keys or another passphrase, it is kept
under a new name.

If the cluster is running, it records the export, which ends the warning keyring-not-copied. The command finds the
cluster by the data directory that has the keyring file, or else like other commands.

Examples:

    chasqui keyring export /var/lib/chasqui/keyring keyring-copy --passphrase passphrase.txt
    chasqui keyring export /etc/chasqui/keyring keyring-copy --passphrase passphrase.txt --metadata 10.0.0.1:9351`
}

// Run writes a copy, and tells the cluster.
func (c *keyringExportCommand) Run(g *cli.Global, selected *kong.Context) error {
	passphrase, err := c.Text(g)
	if err != nil {
		return err
	}
	keyring, err := ReadKeyring(g, c.File)
	if err != nil {
		return err
	}
	if err := c.write(g, keyring, passphrase); err != nil {
		return err
	}
	inDataDirectory := preferClusterOfKeyring(g, selected, &c.ClusterFlags, c.File)
	expectsCluster := inDataDirectory || namesCluster(selected) || len(c.Metadata) > 0
	if err := c.record(g, keyring); err != nil && expectsCluster {
		fmt.Fprintf(g.Stderr, "warning: the copy is written, but the cluster has not recorded the export: %v\n", err)
	}
	return nil
}

func (c *keyringExportCommand) write(g *cli.Global, keyring *encryption.Keyring, passphrase string) error {
	directory := filepath.Dir(c.Copy)
	if c.Copy == "-" {
		directory = "" // the working directory may be read-only
	}
	host, err := cli.OpenHost(g, "console", directory)
	if err != nil {
		return err
	}
	defer host.Tasks.Stop()
	content, err := keyring.Export(host.Random, passphrase)
	if err != nil {
		return err
	}
	if c.Copy == "-" {
		_, err = g.Stdout.Write(content)
		return err
	}
	if err := c.keepPrevious(g, host, keyring, passphrase); err != nil {
		return err
	}
	if err := identity.WriteFile(host.Disk, filepath.Base(c.Copy), content); err != nil {
		return fmt.Errorf("write %s: %w", c.Copy, err)
	}
	return nil
}

// keepPrevious makes sure that nothing is lost when the copy replaces an existing file. An earlier copy may have the
// only keys for the backups of a lost cluster.
func (c *keyringExportCommand) keepPrevious(g *cli.Global, host node.Host, keyring *encryption.Keyring,
	passphrase string) error {
	previous, err := cli.ReadFile(g, c.Copy)
	switch {
	case errors.Is(err, fs.ErrNotExist) || err == nil && len(previous) == 0:
		return nil
	case err != nil:
		return fmt.Errorf("the copy would replace a file that cannot be read: %w", err)
	case !encryption.IsExport(string(previous)):
		return cli.Misused("the copy would replace %s, which is not an earlier copy: choose another file", c.Copy)
	}
	if earlier, err := encryption.Import(c.Copy, string(previous), passphrase); err == nil && keyring.HasKeysOf(earlier) {
		return nil
	}
	kept := fmt.Sprintf("%s.%d", c.Copy, host.Clock.Now().UnixMilli())
	if err := identity.WriteFile(host.Disk, filepath.Base(kept), previous); err != nil {
		return fmt.Errorf("keep the earlier copy as %s: %w", kept, err)
	}
	fmt.Fprintf(g.Stderr, "warning: the earlier copy has other keys or another passphrase, so it was kept as %s\n", kept)
	return nil
}

// record tells the catalog which keys have a copy now. The fingerprints mean nothing to a cluster with other keys.
func (c *keyringExportCommand) record(g *cli.Global, keyring *encryption.Keyring) error {
	if c.Copy != "-" {
		if data := cli.DataDirectoryAround(g, cli.FollowLinks(c.Copy)); data != "" {
			return fmt.Errorf("it would be lost with the data directory %s", data)
		}
	}
	admin, err := access.Open(g, &c.ClusterFlags)
	if err != nil {
		return err
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(admin.Host.Tasks.Context(), recordTimeout)
	defer cancel()
	return admin.Client.NoteBackup(ctx,
		catalog.BackupNote{Step: catalog.KeyringExported, Fingerprints: keyring.Fingerprints()})
}

// ReadExportedKeyring decrypts a file of "chasqui keyring export".
func ReadExportedKeyring(g *cli.Global, file, passphraseFile string) (*encryption.Keyring, error) {
	if file == cli.StandardInput && passphraseFile == cli.StandardInput {
		return nil, cli.Misused("the copy and the passphrase cannot both come from standard input")
	}
	content, err := cli.ReadText(g, file)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	saved, err := cli.ReadBytes(g, passphraseFile)
	if err != nil {
		return nil, cli.Misused("--passphrase: %w", err)
	}
	var failure error
	for _, passphrase := range possiblePassphrases(saved) {
		keyring, err := encryption.Import(file, string(content), passphrase)
		if err == nil {
			return keyring, nil
		}
		failure = err
	}
	_, unusable := decodePassphrase(saved)
	return nil, errors.Join(failure, unusable)
}

// possiblePassphrases returns every passphrase that a release can have read from a file when it exported a keyring.
// Releases have kept white space, have used the bytes as they are, have followed a byte order mark without checking the
// text, and have taken a file with a NUL byte for UTF-16. Decryption is authenticated, so only the right one opens the
// copy.
func possiblePassphrases(saved []byte) []string {
	decoders := []transform.Transformer{unicode.BOMOverride(transform.Nop), transform.Nop}
	if slices.Contains(saved, 0) {
		decoders = append(decoders, unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewDecoder(),
			unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM).NewDecoder())
	}
	var passphrases []string
	if passphrase, err := decodePassphrase(saved); err == nil {
		passphrases = append(passphrases, passphrase)
	}
	for _, decoder := range decoders {
		text, _, err := transform.Bytes(decoder, saved)
		passphrase := strings.TrimRight(string(text), "\r\n")
		if err == nil && passphrase != "" && !slices.Contains(passphrases, passphrase) {
			passphrases = append(passphrases, passphrase)
		}
	}
	return passphrases
}
