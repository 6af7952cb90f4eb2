package sts_test

import (
	"encoding/json"
	"encoding/xml"
	"io"
	"maps"
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/chaos/issuer"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/webtoken"
	"chasqui/metadata/catalog"
)

type claims = map[string]any

// exchanged is the result of an AssumeRoleWithWebIdentity: an error code, or a session.
type exchanged struct {
	Code       string    `xml:"Error>Code"`
	Arn        string    `xml:"AssumeRoleWithWebIdentityResult>AssumedRoleUser>Arn"`
	Expiration time.Time `xml:"AssumeRoleWithWebIdentityResult>Credentials>Expiration"`
}

// exchangeToken does not use the SDK, whose version still requires a RoleSessionName.
func exchangeToken(t *testing.T, from *issuer.Issuer, endpoint string, more claims, parameters string) exchanged {
	t.Helper()
	all := from.Claims(podSubject)
	maps.Copy(all, more)
	token, err := from.Signed(all)
	require.NoError(t, err)
	form := url.Values{"Action": {"AssumeRoleWithWebIdentity"}, "Version": {"2011-06-15"},
		"RoleArn": {servicetest.RoleARN}, "WebIdentityToken": {token}}
	response, err := http.Post(endpoint, "application/x-www-form-urlencoded",
		strings.NewReader(form.Encode()+parameters))
	require.NoError(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	require.NoError(t, err)
	var result exchanged
	require.NoError(t, xml.Unmarshal(body, &result), "%s", body)
	return result
}

func TestATokenLimitsItsSessions(t *testing.T) {
	const (
		roles, duration, name = webtoken.RolesClaim, webtoken.DurationClaim, webtoken.SessionNameClaim
		role, other           = servicetest.RoleARN, servicetest.RoleARN + "2"
		named                 = "&RoleSessionName=job"
	)
	w := servicetest.NewRoleWorld(t)
	from, endpoint := newIssuer(t, w)
	w.SetRole(func(i *catalog.Identity) { i.Trust.MaxSessionMs = (2 * time.Hour).Milliseconds() })

	for _, test := range []struct {
		claims     claims
		parameters string
		seconds    float64
	}{
		{claims{roles: []string{other, role}}, named, 3600},
		{claims{roles: role}, named, 3600},
		{claims{roles: other + "; " + role}, named, 3600},
		{claims{duration: 900}, named, 900},
		{claims{duration: "1200"}, named + "&DurationSeconds=7200", 1200},
		{claims{duration: json.Number("1200.0")}, named + "&DurationSeconds=1000", 1000},
		{claims{duration: 43200}, named, 3600},
		{claims{name: "job"}, "", 3600},
		{claims{name: "job"}, named, 3600},
	} {
		session := exchangeToken(t, from, endpoint, test.claims, test.parameters)
		require.Empty(t, session.Code, test)
		require.Equal(t, "job", path.Base(session.Arn), test)
		require.InDelta(t, test.seconds, time.Until(session.Expiration).Seconds(), 60, test)
	}

	for claim, values := range map[string][]any{
		roles:    {other, []string{other}, []string{}, "", nil, 1, claims{"a": role}, []any{role, 1}, "*", "deploy"},
		duration: {899, 43201, 0, -900, 900.5, "900.5", "15m", "", nil, true, []int{900}, json.Number("1e400")},
		name:     {"", "j", "a b", "a/b", strings.Repeat("j", 65), nil, 12, []string{"job"}},
	} {
		for _, value := range values {
			rejection := exchangeToken(t, from, endpoint, claims{claim: value}, named)
			require.Equal(t, "InvalidIdentityToken", rejection.Code, "%s: %v", claim, value)
		}
	}
	require.Equal(t, "ValidationError", exchangeToken(t, from, endpoint, claims{name: "Job"}, named).Code)
	require.Equal(t, "ValidationError", exchangeToken(t, from, endpoint, nil, "").Code)
}

func TestATrustPolicySeesTheClaimsThatLimitSessions(t *testing.T) {
	w := servicetest.NewRoleWorld(t)
	from, endpoint := newIssuer(t, w)
	w.SetRole(func(i *catalog.Identity) {
		i.Trust.Policy = strings.Replace(i.Trust.Policy, `"Condition":{`,
			`"Condition":{"Bool":{"sts:RoleAuthorizedByIdp":"true"},"StringLike":{"sts:RoleSessionName":"pod-*"},`, 1)
	})
	listed := []string{servicetest.RoleARN}
	for _, test := range []struct {
		claims claims
		code   string
	}{
		{claims{webtoken.SessionNameClaim: "pod-1", webtoken.RolesClaim: listed}, ""},
		{claims{webtoken.SessionNameClaim: "job-1", webtoken.RolesClaim: listed}, "AccessDenied"},
		{claims{webtoken.SessionNameClaim: "pod-1"}, "AccessDenied"},
	} {
		require.Equal(t, test.code, exchangeToken(t, from, endpoint, test.claims, "").Code, test.claims)
	}
}
