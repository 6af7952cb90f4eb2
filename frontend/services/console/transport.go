package console

import (
	"net"
	"net/http"
	"net/netip"
	"strings"

	"chasqui/frontend/webpage"
)

// This file decides under which host names, and over which connections, the console is served.

// admit reports whether a request may be served. If not, it has written the response.
func (c *Console) admit(w http.ResponseWriter, r *http.Request) bool {
	// Only the console's own pages use its API, so that needs no exception for clients other than browsers.
	isForBrowser := webpage.IsFromBrowser(r) || strings.HasPrefix(r.URL.Path, Path+"api/")
	lacksTLS := c.config.NeedsTLS && !isSecure(r) && !isLocal(r)
	switch {
	case c.config.Open && !c.config.Remote && !isHere(r.Host):
		http.Error(w, "Console login is disabled, so the console is served only on localhost or a loopback address.",
			http.StatusForbidden)
	case c.config.Open && isForBrowser && c.config.Hosts.MayBeRebound(r.Host):
		http.Error(w, webpage.RejectedHost(r.Host), http.StatusForbidden)
	case lacksTLS && (r.Method == http.MethodGet || r.Method == http.MethodHead):
		http.Redirect(w, r, "https://"+r.Host+r.URL.RequestURI(), http.StatusTemporaryRedirect)
	case lacksTLS: // after a redirect, the client would never notice that it sends its secrets in plain text
		c.refuse(w, &refusal{http.StatusForbidden, "NeedsTLS", "Open the console with https. A proxy that terminates " +
			"TLS must send the header X-Forwarded-Proto: https."})
	default:
		return true
	}
	return false
}

// isSecure reports whether the browser uses TLS, to this server or to a proxy. A client that forges a proxy's header
// exposes only its own login.
func isSecure(r *http.Request) bool {
	first := func(header string) string { // each further proxy appends to the list
		value, _, _ := strings.Cut(r.Header.Get(header), ",")
		return strings.ToLower(strings.Trim(strings.ReplaceAll(value, `"`, ""), " "))
	}
	return r.TLS != nil || first("X-Forwarded-Proto") == "https" || strings.Contains(first("Forwarded"), "proto=https")
}

// isLocal reports whether a request has come from this machine, or the browser has sent it to its own machine. In the
// second case it may arrive from another address, through a port that Docker publishes or through a tunnel.
func isLocal(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	isRelayed := r.Header.Get("X-Forwarded-Proto") != "" // a proxy on this machine says what the browser has used
	return isHere(r.Host) || (err == nil && from.Addr().Unmap().IsLoopback() && !isRelayed)
}

// isHere reports whether a request was sent to a name that only leads to this machine.
func isHere(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	address, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil && address.IsLoopback() || host == "localhost" || strings.HasSuffix(host, ".localhost")
}
