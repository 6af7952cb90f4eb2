package issuer

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Client is a program at which people log in with the issuer's accounts.
type Client struct {
	// Secret is the client secret, and Back the only allowed redirect URI.
	Secret, Back string
	// Claims describe the next user who logs in. The issuer asks for no password.
	Claims map[string]any
	// Scoped are further claims by the scope that releases them. Only the UserInfo has them, as at Okta.
	Scoped map[string]map[string]any
}

// grant is what a code stands for. It can be used once.
type grant struct {
	client, back, challenge, nonce string
	claims, info                   map[string]any
}

// Register makes a program known by its id.
func (i *Issuer) Register(id string, client Client) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.clients == nil {
		i.clients, i.codes = map[string]Client{}, map[string]grant{}
		i.infos = map[string]map[string]any{}
	}
	i.clients[id] = client
}

// authorize sends a browser back with a code. It refuses what real issuers refuse: programs and addresses that it does
// not know, logins without PKCE, and wrong scopes in the words of Dex.
func (i *Issuer) authorize(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	query := r.URL.Query()
	client, known := i.clients[query.Get("client_id")]
	switch {
	case !known || query.Get("redirect_uri") != client.Back:
		http.Error(w, "The program or its address is not known.", http.StatusBadRequest)
		return
	case query.Get("response_type") != "code" || query.Get("code_challenge_method") != "S256" ||
		query.Get("code_challenge") == "" || query.Get("state") == "":
		http.Error(w, "invalid_request", http.StatusBadRequest)
		return
	}
	scopes, info, wrong := strings.Fields(query.Get("scope")), map[string]any{"sub": "account-1"}, ""
	for _, scope := range scopes {
		claims, known := client.Scoped[scope]
		if !known && !slices.Contains([]string{"openid", "email", "profile"}, scope) {
			wrong = `Unrecognized scope(s) ["` + scope + `"]`
		}
		maps.Copy(info, claims)
	}
	if !slices.Contains(scopes, "openid") {
		wrong = `Missing required scope(s) ["openid"].`
	}
	if wrong != "" {
		back := url.Values{"error": {"invalid_scope"}, "error_description": {wrong}, "state": {query.Get("state")}}
		http.Redirect(w, r, client.Back+"?"+back.Encode(), http.StatusFound)
		return
	}
	code := rand.Text()
	i.codes[code] = grant{client: query.Get("client_id"), back: client.Back, challenge: query.Get("code_challenge"),
		nonce: query.Get("nonce"), claims: client.Claims, info: info}
	back := client.Back + "?" + url.Values{"code": {code}, "state": {query.Get("state")}}.Encode()
	http.Redirect(w, r, back, http.StatusFound)
}

// exchange answers a program that has a code.
func (i *Issuer) exchange(w http.ResponseWriter, r *http.Request) {
	id, secret, _ := r.BasicAuth()
	i.mu.Lock()
	client, known := i.clients[id]
	given := i.codes[r.PostFormValue("code")]
	delete(i.codes, r.PostFormValue("code"))
	i.mu.Unlock()
	sum := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	switch {
	case !known || secret != client.Secret:
		http.Error(w, `{"error":"invalid_client"}`, http.StatusUnauthorized)
		return
	case r.Method != http.MethodPost || r.PostFormValue("grant_type") != "authorization_code" || given.client != id ||
		given.back != r.PostFormValue("redirect_uri") ||
		given.challenge != base64.RawURLEncoding.EncodeToString(sum[:]):
		http.Error(w, `{"error":"invalid_grant"}`, http.StatusBadRequest)
		return
	}
	claims := i.Claims("account-1")
	claims["aud"], claims["nonce"] = id, given.nonce
	maps.Copy(claims, given.claims)
	token, err := i.Signed(claims)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	access := rand.Text()
	i.mu.Lock()
	i.infos[access] = given.info
	i.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(map[string]any{"id_token": token, "token_type": "Bearer", "access_token": access})
}

// userInfo answers a program that has an access token.
func (i *Issuer) userInfo(w http.ResponseWriter, r *http.Request) {
	access, isBearer := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	i.mu.Lock()
	info := i.infos[access]
	i.mu.Unlock()
	if !isBearer || info == nil {
		http.Error(w, `{"error":"invalid_token"}`, http.StatusUnauthorized)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(info)
}
