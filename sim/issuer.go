package sim

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"chasqui/sim/scenario"
	"chasqui/sim/workload"
	"chasqui/sim/world"
)

// With Topology.Issuer, frontends fetch the keys of the issuer, which runs on the first client host. The issuer fails
// and replaces its key as long as hosts fail. The role also trusts a user. The program asks one frontend at a time for
// a session, because each frontend has its own copy of the keys.

// ruleSessions: a frontend gives no session for a token that is expired, foreign or withdrawn, or to a caller whom the
// role does not trust. It does not refuse what it has accepted before, even while the issuer is down. When nothing
// fails any more, it accepts all valid requests.
const ruleSessions = "sessions-trusted"

const (
	// trustName is the file with the role's trust policy on consoles.
	trustName = "trust.json"
	// programUser is the user whom the role trusts, if the request has externalID.
	programUser, externalID = "program", "the-external-id"
	// issuerPhaseMax is the longest time for which the issuer stays in one state.
	issuerPhaseMax = 8 * time.Second
	// fetchedWithin is how long a frontend may refuse a new key of an issuer that works. It waits 10 seconds between two
	// attempts, and an attempt that began too early takes up to 5.
	fetchedWithin = 20 * time.Second
)

// issuerState says how the issuer answers.
type issuerState int

const (
	issuerWorks   issuerState = iota
	issuerDown                // it closes each connection
	issuerSlow                // it answers after some seconds, often too late
	issuerErrs                // it answers 503
	issuerGarbles             // a proxy answers 200 with a page for people
	issuerExpired             // its certificate has expired
	issuerStates
)

// issuer is the issuer of tokens, and what the rule knows of the frontends.
type issuer struct {
	*run
	random         *rand.Rand
	state          issuerState
	valid, expired certified
	// serial is the number of its key. It withdraws the earlier key at once, as after a leak.
	serial int
	user   *workload.Key // nil until the role exists
	views  map[string]*frontendView
}

// frontendView is what one process of a frontend has shown.
type frontendView struct {
	// serial is the latest key that it has accepted, and trustsUser says that it has given a session to the user.
	serial     int
	trustsUser bool
	// refusing has since when it refuses an action although nothing fails.
	refusing map[string]time.Duration
}

// issuerURL returns the URL of the issuer in tokens.
func (r *run) issuerURL() string {
	if !r.scenario.Topology.Issuer {
		return "https://issuer.test"
	}
	return "https://" + r.scenario.Topology.Of(scenario.RoleClient)[0].IP // hosts resolve no names of servers outside
}

// issuerVariables tell frontends where the keys of the issuer are.
func (r *run) issuerVariables() []string {
	if !r.scenario.Topology.Issuer {
		return []string{"CHASQUI_ISSUER_KEYS=" + r.issuerURL() + "=/data/" + r.setting(issuerName)}
	}
	return []string{"CHASQUI_ISSUER=" + r.issuerURL(), "CHASQUI_ISSUER_CA=/data/" + r.setting(authorityName)}
}

// trustPolicy returns a policy that trusts the tokens of the program, and its user.
func (r *run) trustPolicy() []byte {
	return fmt.Appendf(nil, `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",`+
		`"Action":"sts:AssumeRoleWithWebIdentity","Principal":{"Federated":"arn:aws:iam::000000000000:oidc-provider/%s"},`+
		`"Condition":{"StringEquals":{"%[1]s:sub":"program"}}},{"Effect":"Allow","Action":"sts:AssumeRole",`+
		`"Principal":{"AWS":"arn:aws:iam::000000000000:user/%s"},"Condition":{"StringEquals":{"sts:ExternalId":%q}}}]}`,
		strings.TrimPrefix(r.issuerURL(), "https://"), programUser, externalID)
}

// startIssuer starts the issuer, if the frontends fetch its keys.
func (r *run) startIssuer(host world.Native) error {
	if !r.scenario.Topology.Issuer {
		return nil
	}
	for _, m := range r.ofRole(scenario.RoleFrontend) {
		r.world.SetName(m.spec.IP, m.spec.HTTP())
	}
	ip, signer := strings.TrimPrefix(r.issuerURL(), "https://"), authority()
	until := func(end time.Time) certified {
		return certify("issuer", &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(ip)}}, end, signer)
	}
	expiry := host.Time().Add(-time.Hour)
	for _, f := range r.scenario.Faults { // the certificate must have expired on every clock
		if f.Kind == scenario.WallJump {
			expiry = expiry.Add(time.Duration(min(f.Arg, 0)) * time.Millisecond)
		}
	}
	i := &issuer{run: r, random: r.world.Stream("issuer/states"), serial: 1, views: map[string]*frontendView{},
		valid: until(signer.NotAfter), expired: until(expiry)}
	r.issuer = i
	host.Go("issuer", func() {
		for ; !r.healed; host.Sleep(time.Duration(i.random.Int64N(int64(issuerPhaseMax)))) {
			if i.state = issuerWorks; i.random.IntN(2) == 0 {
				i.state = issuerState(i.random.IntN(int(issuerStates)))
			}
			if i.random.IntN(3) == 0 {
				i.serial++
			}
		}
	})
	return host.Listen(ip+":443", i.serve)
}

// serve answers the request of one connection.
func (i *issuer) serve(conn net.Conn) {
	defer conn.Close()
	state, shown := i.state, i.valid
	switch {
	case i.healed:
		state = issuerWorks
	case state == issuerDown:
		return
	case state == issuerExpired:
		shown = i.expired
	}
	_ = serveTLS(conn, shown, func(request []byte) []byte { // a frontend may give up or die at any time
		status, body := http.StatusOK, i.issuerKeys(i.serial)
		if bytes.HasPrefix(request, []byte("GET /.well-known/openid-configuration ")) {
			body = fmt.Appendf(nil, `{"issuer":"%s","jwks_uri":"%[1]s/keys"}`, i.issuerURL())
		}
		switch state {
		case issuerSlow:
			i.operator.Sleep(time.Duration(i.random.Int64N(int64(6 * time.Second))))
		case issuerErrs:
			status = http.StatusServiceUnavailable
		case issuerGarbles:
			body = []byte("<html>We will be back soon.</html>")
		case issuerExpired:
			i.reportViolation(ruleSessions, "a frontend asks an issuer whose certificate has expired")
		}
		return fmt.Appendf(nil, "HTTP/1.1 %d -\r\nContent-Length: %d\r\n\r\n%s", status, len(body), body)
	})
}

// makeUser makes the user and its key. It gives up when the faults end.
func (i *issuer) makeUser(env workload.Env) {
	for ; !i.healed; env.Sleep(keyRetry) {
		end := i.consoles[len(i.consoles)-1].Run(env, []string{"user", "create", programUser}, 0)
		if end.Exited && end.Code == exitStopped || strings.Contains(end.Said, "exists") { // an answer may have been lost
			i.user = i.createKeyOf(env, programUser, 10*lastSleep)
			return
		}
	}
}

// viewOf returns what the present process of a frontend has shown.
func (i *issuer) viewOf(m *member) *frontendView {
	name := fmt.Sprint(m.spec.Name, " ", m.host.Incarnation())
	if i.views[name] == nil {
		i.views[name] = &frontendView{refusing: map[string]time.Duration{}}
	}
	return i.views[name]
}

// beginAny asks some frontend for a session, by a token or as the user. Often a request follows that must fail.
func (i *issuer) beginAny(env workload.Env, name string) *workload.Key {
	frontends := i.ofRole(scenario.RoleFrontend)
	m := frontends[i.random.IntN(len(frontends))]
	key := i.begin(env, name, m, i.random.IntN(3) == 0)
	if !i.healed && i.random.IntN(2) == 0 {
		i.tryUntrusted(env, name+"/untrusted", m)
	}
	return key
}

// begin makes a valid request for a session, and judges a refusal. It returns nil if it has got no session.
func (i *issuer) begin(env workload.Env, name string, m *member, asUser bool) *workload.Key {
	view, serial, calm := i.viewOf(m), i.serial, i.healed && len(i.active) == 0
	form, signer, known := i.tokenForm(i.webToken(serial, serial, i.claims(env.Time()))), (*workload.Key)(nil),
		view.serial == serial
	if asUser {
		form, signer, known = i.userForm(externalID), i.user, view.trustsUser
	}
	action, asked := form.Get("Action"), env.Now()
	key, refusal := askForSession(env, name, m.spec.IP, signer, form)
	if view != i.viewOf(m) { // it is unknown which process has answered
		return key
	}
	i.checked[ruleSessions]++
	since, refusing := view.refusing[action]
	switch {
	case key != nil:
		if delete(view.refusing, action); asUser {
			view.trustsUser = true
		} else {
			view.serial = max(view.serial, serial)
		}
	case refusal == "" || serial != i.serial || i.restored: // a backup may be older than the role
	case i.scenario.ClockLeapsOn(m.spec.Name): // tokens and signatures have times
	case known:
		i.reportViolation(ruleSessions, fmt.Sprintf("%s refuses an %s like one that it has accepted: %s", m.spec.Name, action,
			refusal))
	case calm && !refusing:
		view.refusing[action] = env.Now()
	case calm && asked-since > fetchedWithin:
		i.reportViolation(ruleSessions, fmt.Sprintf("%s refuses a valid %s for %v, although nothing fails: %s", m.spec.Name,
			action, fetchedWithin, refusal))
	}
	return key
}

func (i *issuer) userForm(id string) url.Values {
	form := i.sessionForm("AssumeRole")
	form.Set("ExternalId", id)
	return form
}

// tryUntrusted makes a request that must get no session.
func (i *issuer) tryUntrusted(env workload.Env, name string, m *member) {
	view, claims, named, signing := i.viewOf(m), i.claims(env.Time()), i.serial, i.serial
	var what string
	var signer *workload.Key
	switch dice := i.random.IntN(9); {
	case dice == 0:
		what, claims["exp"] = "an expired token", env.Time().Add(-time.Minute).Unix()
	case dice == 1:
		what, claims["aud"] = "a token for another audience", "another-service"
	case dice == 2:
		what, claims["sub"] = "a token of another subject", "another-program"
	case dice == 3:
		what, claims["iss"] = "a token of another issuer", "https://other.test"
	case dice == 4:
		what, signer = "the user with another external ID", i.user
	case dice == 5:
		what, signing = "a token with the signature of a foreign key", 0
	case dice == 6 || view.serial < 2:
		what, named, signing = "a token of a key that the issuer never had", 0, 0
	default:
		what, named, signing = "a token of a withdrawn key, after one of the next key", view.serial-1, view.serial-1
	}
	form := i.tokenForm(i.webToken(named, signing, claims))
	if signer != nil {
		form = i.userForm("another-id")
	}
	i.checked[ruleSessions]++
	if key, _ := askForSession(env, name, m.spec.IP, signer, form); key != nil {
		i.reportViolation(ruleSessions, m.spec.Name+" gives a session for "+what)
	}
}

// checkFrontends asks each frontend until it accepts the present key and the user. It is for the end of a run.
func (i *issuer) checkFrontends() {
	for _, m := range i.ofRole(scenario.RoleFrontend) {
		for _, asUser := range []bool{false, true} {
			until := i.operator.Now() + fetchedWithin + 2*time.Second
			for len(i.active) == 0 && i.operator.Now() < until && i.begin(i.operator, "last", m, asUser) == nil {
				i.operator.Sleep(keyRetry)
			}
		}
	}
}
