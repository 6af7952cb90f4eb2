package sim

import (
	"encoding/base64"
	"maps"
	"regexp"

	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// The files that an operator puts on frontends and consoles.

// keyringName is the file with the keyring of protected frontends, and keyTokenName that with their token for the key
// service.
const keyringName, keyTokenName = "keyring", "vault-token"

// keyring returns the file that all protected frontends share.
func (r *run) keyring() []byte { return r.drawKeyring("keyring") }

// drawKeyring returns the same keyring for each name.
func (r *run) drawKeyring(name string) []byte {
	key := make([]byte, 32)
	secrets := r.world.Stream(name)
	for i := range key {
		key[i] = byte(secrets.Uint32())
	}
	return []byte("chasqui keyring 1\n" + base64.StdEncoding.EncodeToString(key) + "\n")
}

// giveKeyring replaces the keyring of all frontends.
func (r *run) giveKeyring(keyring []byte) {
	r.latestKeyring = keyring
	for _, m := range r.ofRole(scenario.RoleFrontend) {
		r.put(m.files, m.spec.Name, map[string][]byte{keyringName: keyring})
	}
}

// rottenKeys matches the last words of a host whose keyring or file of public keys has rotted.
var rottenKeys = regexp.MustCompile(`(?:read keyring|If the file is damaged, copy) ([^ :]+)`)

// restoreKeys gives a host another frontend's copy of the file that its last words name.
func (r *run) restoreKeys(m *member, lastWords string) {
	match := rottenKeys.FindStringSubmatch(lastWords)
	if match == nil {
		return
	}
	name := match[1]
	for _, other := range r.ofRole(scenario.RoleFrontend) {
		if other == m || other.files == nil {
			continue
		}
		if content, err := other.files.Get(name); err == nil {
			r.addTimelineEvent([]*member{m}, "operator", m.spec.Name+" gets the file "+name+" of "+other.spec.Name)
			r.put(m.files, m.spec.Name, map[string][]byte{name: content})
			return
		}
	}
}

// settingsFolder has the files that an operator makes for a machine of "chasqui serve". Its disk is its data folder,
// and a new data folder may have no other folder than this.
const settingsFolder = "lost+found"

// setting returns the name of a file that an operator makes for frontends.
func (r *run) setting(name string) string {
	switch {
	case !r.scenario.Topology.Together:
		return name
	case r.release.Level == 0:
		return settingsFolder + "/" + name
	case name == keyringName:
		return name
	}
	return settingsFolder // a simulated release reads no file in a folder, and needs only the keys of the issuer
}

// frontendFiles returns the files that a host needs for the role of a frontend.
func (r *run) frontendFiles(p scenario.Host) map[string][]byte {
	files, t := map[string][]byte{}, &r.scenario.Topology
	if !p.Has(scenario.RoleFrontend) {
		return files
	}
	if r.providesKeyring() {
		files[r.setting(keyringName)] = r.latestKeyring
	}
	if t.Protected {
		files[r.setting(issuerName)] = r.issuerKeys(1)
	}
	if r.scenario.Workload.Network.NeedsKey() {
		files[r.setting(keyTokenName)] = []byte(workload.KeyToken + "\n")
	}
	if t.Issuer {
		files[r.setting(authorityName)] = authority().file()
	}
	return files
}

// providesKeyring reports whether the operator makes the keyring. Otherwise "chasqui serve" makes one.
func (r *run) providesKeyring() bool {
	return r.scenario.Topology.Protected || r.scenario.Topology.Together && r.scenario.BackupEvery > 0
}

// otherFiles returns what is on the disk of a host that keeps no data.
func (r *run) otherFiles(p scenario.Host) map[string][]byte {
	if p.Role == scenario.RoleClient || p.Role == scenario.RoleApplication {
		return nil
	}
	files := r.frontendFiles(p)
	maps.Copy(files, r.hostFiles(p))
	if p.Role == scenario.RoleConsole {
		maps.Copy(files, r.consoleFiles(p))
	}
	if p.Role == scenario.RoleConsole && r.scenario.Topology.Issuer {
		files[trustName] = r.trustPolicy()
	}
	return files
}
