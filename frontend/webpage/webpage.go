// Package webpage recognizes requests that a foreign web page may have caused. A browser lets any page send requests to
// any address that its machine reaches, so a server without authentication must reject them itself.
//
// A page has two ways:
//
//   - It sends a request to another origin, as for an image or a form. It cannot read the response, but the request
//     takes effect. Browsers add Origin only to some of these requests, and Sec-Fetch-Site only if the URL has https,
//     localhost or a plain loopback address. An image from http://0.0.0.0 or http://10.0.0.5 has neither header.
//   - Its author points the page's own host name at the server (DNS rebinding). The page then has the server's origin,
//     and can read responses and set most headers. Only the name in the Host header gives it away.
//
// Other clients may use any host name, such as queues.shop for a Service of Kubernetes, which could also be a domain on
// the internet. So the rules apply only to requests that come from a browser.
package webpage

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// AnyHost in Hosts allows every name.
const AnyHost = "*"

// Hosts are the host names that the operator has given to a server, without ports.
type Hosts []string

// Includes reports whether a Host header has one of the names, or always leads to the operator's own machines: an IP
// address, localhost, or a name such as host.docker.internal.
func (h Hosts) Includes(host string) bool {
	name := HostName(host)
	if _, err := netip.ParseAddr(name); err == nil || name == "" { // a browser never sends an empty Host
		return true
	}
	if name == "localhost" || strings.HasSuffix(name, ".localhost") || strings.HasSuffix(name, ".internal") {
		return true
	}
	return slices.ContainsFunc(h, func(own string) bool { return own == AnyHost || strings.EqualFold(own, name) })
}

// MayBeRebound reports whether a stranger could have registered the name in a Host header. That is not so for the names
// that h includes, for a name without a dot, as Compose gives to services, and for the domains of Kubernetes.
func (h Hosts) MayBeRebound(host string) bool {
	name := HostName(host)
	isService := !strings.Contains(name, ".") || strings.HasSuffix(name, ".svc") ||
		strings.HasSuffix(name, ".cluster.local")
	return !isService && !h.Includes(host)
}

// HostName returns the name or address in a Host header, in lower case and without port and brackets.
func HostName(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 && !strings.HasSuffix(host, "]") {
		host = host[:i]
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// IsFromBrowser reports whether a request has a header that only browsers send.
func IsFromBrowser(r *http.Request) bool {
	has := func(name string) bool { return len(r.Header.Values(name)) > 0 }
	if has("Origin") || has("Sec-Fetch-Site") {
		return true
	}
	if namesBrowser(r.UserAgent()) {
		return true
	}
	// After DNS rebinding, some browsers let the page replace User-Agent. But it cannot remove Origin from a POST, or
	// Accept-Language from a GET. Node's fetch sends Accept-Language too, and differs by a header that no page can set.
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead
	return isRead && has("Accept-Language") && !has("Sec-Fetch-Mode")
}

// namesBrowser reports whether a User-Agent is that of a browser. Other clients may begin theirs with Mozilla too. Most
// then call themselves compatible, as Celery does, which among browsers only Internet Explorer did.
func namesBrowser(agent string) bool {
	isCompatible := strings.Contains(agent, "(compatible;") && !strings.Contains(agent, "MSIE")
	return strings.HasPrefix(agent, "Mozilla/") && !isCompatible && !strings.Contains(agent, "PowerShell/")
}

// MayBeForeign reports whether a request is from a browser that does not say that the user, or a page of the server's
// own origin, has caused it.
func MayBeForeign(r *http.Request) bool {
	if origin := r.Header.Get("Origin"); origin != "" {
		_, host, _ := strings.Cut(origin, "://")
		return host != r.Host
	}
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin":
		return false
	case "none": // the user has opened the URL, unless the browser prefetches it for a page
		return r.Header.Get("Sec-Purpose") != "" || r.Header.Get("Purpose") != ""
	}
	return IsFromBrowser(r)
}

// RejectedHost explains why a request for a host name was rejected.
func RejectedHost(host string) string {
	name := HostName(host)
	return "The host name " + name + " is not allowed. Unknown Host headers are rejected to prevent DNS rebinding " +
		"attacks. To allow this name, start chasqui with --allow-host=" + name
}
