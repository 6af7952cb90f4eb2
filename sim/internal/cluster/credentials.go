package cluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"encoding/base64"
	"fmt"
	"strings"

	"chasqui/sim/internal/pki"
	"chasqui/sim/scenario"
)

// AuthorityName is the file with the certificate of the authority, and AuthorityDomain the cluster's name there.
const AuthorityName, AuthorityDomain = "authority", "simulated"

// TrustName is the file with the role's trust policy on consoles.
const TrustName = "trust.json"

// ProgramUser is the user whom the role trusts, if the request has ExternalID.
const ProgramUser, ExternalID = "program", "the-external-id"

// issuerName is the file with the issuer's public key on the frontends.
const issuerName = "issuer-keys"

// AdmitsCertificates reports whether the metadata hosts have an authority. They get its file before the sleeps.
func (f *Files) AdmitsCertificates() bool {
	return f.Scenario.Topology.Secured && f.Scenario.Sleeps > 0
}

// IssuerURL returns the URL of the issuer in tokens.
func (f *Files) IssuerURL() string {
	if !f.Scenario.Topology.Issuer {
		return "https://issuer.test"
	}
	return "https://" + f.Scenario.Topology.Of(scenario.RoleClient)[0].IP // hosts resolve no names of servers outside
}

// issuerVariables tell frontends where the keys of the issuer are.
func (f *Files) issuerVariables() []string {
	if !f.Scenario.Topology.Issuer {
		return []string{"CHASQUI_ISSUER_KEYS=" + f.IssuerURL() + "=/data/" + f.setting(issuerName)}
	}
	return []string{"CHASQUI_ISSUER=" + f.IssuerURL(), "CHASQUI_ISSUER_CA=/data/" + f.setting(AuthorityName)}
}

// trustPolicy returns a policy that trusts the tokens of the program, and its user.
func (f *Files) trustPolicy() []byte {
	return fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",`+
		`"Action":"sts:AssumeRoleWithWebIdentity","Principal":{"Federated":"arn:aws:iam::000000000000:oidc-provider/%s"},`+
		`"Condition":{"StringEquals":{"%[1]s:sub":"program"}}},{"Effect":"Allow","Action":"sts:AssumeRole",`+
		`"Principal":{"AWS":"arn:aws:iam::000000000000:user/%s"},"Condition":{"StringEquals":{"sts:ExternalId":%q}}}]}`,
		strings.TrimPrefix(f.IssuerURL(), "https://"), ProgramUser, ExternalID)
}

// IssuerKey returns the issuer's key of a number. The issuer never has the key 0.
func (f *Files) IssuerKey(serial int) *ecdsa.PrivateKey {
	// The first byte is 0, so that the number is below the order of the curve.
	secret := append([]byte{0}, f.drawSecret(fmt.Sprint("issuer/key-", serial), 31)...)
	return pki.Must(ecdsa.ParseRawPrivateKey(elliptic.P256(), secret))
}

// IssuerKeys returns one public key of the issuer as a JSON Web Key Set.
func (f *Files) IssuerKeys(serial int) []byte {
	point := pki.Must(f.IssuerKey(serial).PublicKey.Bytes()) // 4 | x 32 | y 32
	return fmt.Appendf(nil, `{"keys":[{"kty":"EC","crv":"P-256","alg":"ES256","kid":"%d","x":"%s","y":"%s"}]}`, serial,
		base64.RawURLEncoding.EncodeToString(point[1:33]), base64.RawURLEncoding.EncodeToString(point[33:]))
}
