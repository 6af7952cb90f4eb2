package cluster

import (
	"encoding/base64"
	"maps"
	"regexp"
	"slices"

	"chasqui/node/exitcause"
	"chasqui/sim/internal/kernel"
	"chasqui/sim/internal/pki"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// KeyringName is the file with the keyring of protected frontends, and keyTokenName that with their token for the key
// service.
const KeyringName, keyTokenName = "keyring", "vault-token"

// KeyringHeader is the first line of each keyring.
const KeyringHeader = "chasqui keyring 1\n"

// Files makes the keys and settings that an operator puts on hosts.
type Files struct {
	*kernel.Run
	cluster *Cluster
	// ForAdmin has further files for the administrator's console. Workloads add theirs before Build.
	ForAdmin map[string][]byte
	// LatestKeyring is the keyring that the frontends have now.
	LatestKeyring []byte
}

// NextKeyring names the keyring that replaces the lost keyring.
const NextKeyring = "next-keyring"

// Keyring returns the file that all protected frontends share.
func (f *Files) Keyring() []byte { return f.DrawKeyring("keyring") }

// DrawKeyring returns the same keyring for each name.
func (f *Files) DrawKeyring(name string) []byte {
	return []byte(KeyringHeader + base64.StdEncoding.EncodeToString(f.drawSecret(name, 32)) + "\n")
}

// drawSecret returns the first bytes of the random stream with a name.
func (f *Files) drawSecret(name string, size int) []byte {
	secret, stream := make([]byte, size), f.World.Stream(name)
	for i := range secret {
		secret[i] = byte(stream.Uint32())
	}
	return secret
}

// GiveKeyring replaces the keyring of all frontends.
func (f *Files) GiveKeyring(keyring []byte) {
	f.LatestKeyring = keyring
	for _, m := range f.cluster.OfRole(scenario.RoleFrontend) {
		f.cluster.Put(m.Files, m.Spec.Name, map[string][]byte{KeyringName: keyring})
	}
}

// settingPath matches the path of the file of a setting.
var settingPath = regexp.MustCompile(`/data/(` + regexp.QuoteMeta(settingsFolder) + `[/a-z-]*)`)

// restoreDamaged gives a host another frontend's copy of its keyring, its file of public keys or the file of a setting,
// if the host has exited because of that file.
func (f *Files) restoreDamaged(m *Member, causes exitcause.Causes, lastOutput string) {
	if causes.Has(exitcause.FileDamaged) {
		f.restore(m, causes[exitcause.FileDamaged])
	} else if match := settingPath.FindStringSubmatch(lastOutput); match != nil {
		f.restore(m, match[1])
	}
}

// restore restarts a host with another frontend's copy of a file, if its own differs.
func (f *Files) restore(m *Member, name string) {
	for _, other := range f.cluster.OfRole(scenario.RoleFrontend) {
		if other == m || other.Files == nil {
			continue
		}
		if content, err := other.Files.Get(name); err == nil {
			if own, err := m.Files.Get(name); err == nil && slices.Equal(own, content) {
				return
			}
			m.Host.Crash(world.CrashKill)
			f.cluster.Tell([]*Member{m}, "operator", m.Spec.Name+" gets the file "+name+" of "+other.Spec.Name)
			f.cluster.Put(m.Files, m.Spec.Name, map[string][]byte{name: content})
			return
		}
	}
}

// wrongKeyring is in what a frontend logs about access keys and data keys if its keyring has rotted into another valid
// one.
const wrongKeyring = "another keyring"

// settingsFolder has the files that an operator makes for a machine of "chasqui serve". Its disk is its data folder,
// and a new data folder may have no other folder than this.
const settingsFolder = "lost+found"

// setting returns the name of a file that an operator makes for frontends.
func (f *Files) setting(name string) string {
	if !f.Scenario.Topology.Together {
		return name
	}
	return settingsFolder + "/" + name
}

// PutSetting writes a file of settings on a machine, and returns its path there.
func (f *Files) PutSetting(m *Member, name string, content []byte) string {
	f.cluster.Put(m.Files, m.Spec.Name, map[string][]byte{f.setting(name): content})
	return "/data/" + f.setting(name)
}

// FrontendFiles returns the files that a host needs for the role of a frontend.
func (f *Files) FrontendFiles(p scenario.Host) map[string][]byte {
	files, t := map[string][]byte{}, &f.Scenario.Topology
	if !p.Has(scenario.RoleFrontend) {
		return files
	}
	if f.ProvidesKeyring() {
		files[f.setting(KeyringName)] = f.LatestKeyring
	}
	if t.Protected {
		files[f.setting(issuerName)] = f.IssuerKeys(1)
	}
	if f.Scenario.Workload.Network.NeedsKey() {
		files[f.setting(keyTokenName)] = []byte(workload.KeyToken + "\n")
	}
	if t.Issuer {
		files[f.setting(AuthorityName)] = pki.Authority().PEM()
	}
	return files
}

// ProvidesKeyring reports whether the operator makes the keyring. Otherwise "chasqui serve" makes one.
func (f *Files) ProvidesKeyring() bool {
	return f.Scenario.Topology.Protected || f.Scenario.Topology.Together && f.Scenario.BackupEvery > 0
}

// otherFiles returns what is on the disk of a host that keeps no data.
func (f *Files) otherFiles(p scenario.Host) map[string][]byte {
	if p.Role == scenario.RoleClient || p.Role == scenario.RoleApplication {
		return nil
	}
	files := f.FrontendFiles(p)
	maps.Copy(files, f.hostFiles(p))
	if p.Role == scenario.RoleConsole {
		maps.Copy(files, f.consoleFiles(p))
	}
	if p.Role == scenario.RoleConsole && f.Scenario.Topology.Issuer {
		files[TrustName] = f.trustPolicy()
	}
	return files
}

// consoleFiles returns the files that the commands on a console read.
func (f *Files) consoleFiles(p scenario.Host) map[string][]byte {
	files, s := map[string][]byte{}, f.Scenario
	consoles := s.Topology.Of(scenario.RoleConsole)
	if s.Workload.Network.NeedsMover() && p == consoles[MoverConsole(s)] {
		address := "" // only "chasqui move" calls the application
		if s.Topology.Applications > 0 {
			address = applicationAddress(&s.Topology)
		}
		files = workload.MoveFiles(address)
	}
	if p == consoles[len(consoles)-1] {
		maps.Copy(files, f.ForAdmin)
	}
	if s.Has(scenario.IncidentKeyring) && p == consoles[len(consoles)-1] {
		files[KeyringName] = f.DrawKeyring(NextKeyring)
	}
	return files
}
