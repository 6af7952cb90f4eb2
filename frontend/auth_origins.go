package frontend

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"chasqui/frontend/auth"
	"chasqui/frontend/webpage"
)

// This file protects the queues from malicious web pages. A browser lets any page send GET and POST requests to any
// address that its machine reaches, including localhost. So a page on the internet could use the queues of a developer
// or of a company's network. Three rules prevent that:
//
//   - A request from a page of another origin is rejected, unless Config.AllowOrigins lists the origin.
//   - A request for an unknown host name is rejected, if Config.AllowHosts is set. Otherwise an attacker could point a
//     name at this server, so that the attacker's page seems to have the same origin (DNS rebinding).
//   - An unsigned request from a browser is rejected unless both its origin and its host name are known to be harmless
//     (package webpage).
//
// http.CrossOriginProtection is not enough, because it allows all GET requests, and SQS actions can be sent by GET.

// The CORS settings for allowed origins.
const (
	corsMethods = "GET, POST"
	// corsExposedHeaders are the response headers that a page may read. The AWS SDKs need the request ID, the error code,
	// the retry hints, and the date, with which they correct their clock.
	corsExposedHeaders = "x-amzn-RequestId, x-amzn-query-error, Date, Retry-After, x-amz-retry-after, Chasqui-Outcome"
	// corsMaxAge is how many seconds a browser may cache a preflight. No browser caches it for longer.
	corsMaxAge = "7200"
)

// checkOrigin returns an error if a request breaks one of the first two rules. For an allowed origin, it sets the CORS
// fields in the response's header.
func (a *accessControl) checkOrigin(header http.Header, r *http.Request) error {
	if !a.config.allowsHost(r.Host) {
		return foreignHost(r.Host)
	}
	origin := r.Header.Get("Origin")
	if origin == "" {
		// Either the request is not from a browser, or a page has sent it without access to the response, as for an image.
		// A browser still says in Sec-Fetch-Site whether the page has another origin. The value "none" means that there
		// is no page: the user has opened the URL directly.
		switch r.Header.Get("Sec-Fetch-Site") {
		case "", "none", "same-origin":
			return nil
		default:
			return errCrossOrigin
		}
	}
	if slices.Contains(a.config.AllowOrigins, origin) {
		header.Set("Access-Control-Allow-Origin", origin)
		header.Set("Access-Control-Expose-Headers", corsExposedHeaders)
		header.Set("Vary", "Origin")
		return nil
	}
	if _, host, _ := strings.Cut(origin, "://"); host != r.Host { // a page of this server itself is allowed
		return foreignOrigin(origin)
	}
	return nil
}

// servePreflight serves a CORS preflight request from an origin that checkOrigin has allowed. It returns false for all
// other requests.
func servePreflight(w http.ResponseWriter, r *http.Request) bool {
	header := w.Header()
	if r.Method != http.MethodOptions || header.Get("Access-Control-Allow-Origin") == "" {
		return false
	}
	header.Set("Access-Control-Allow-Methods", corsMethods)
	if wanted := r.Header.Get("Access-Control-Request-Headers"); wanted != "" {
		header.Set("Access-Control-Allow-Headers", wanted) // allow all, because new SDKs send new headers
	}
	header.Set("Access-Control-Max-Age", corsMaxAge)
	w.WriteHeader(http.StatusNoContent)
	return true
}

// checkBrowser returns an error if a browser may have sent an unsigned request for a foreign page, although checkOrigin
// has found no proof of that.
func (a *accessControl) checkBrowser(r *http.Request) error {
	if !webpage.IsFromBrowser(r) || slices.Contains(a.config.AllowOrigins, r.Header.Get("Origin")) || a.needsSecret(r) {
		return nil
	}
	if a.config.OwnHosts().MayBeRebound(r.Host) {
		return foreignHost(r.Host)
	}
	if webpage.MayBeForeign(r) {
		return errFromBrowser
	}
	return nil
}

// needsSecret reports whether a request will be rejected unless its signature is valid, as for a presigned URL.
func (a *accessControl) needsSecret(r *http.Request) bool {
	if a.identities == nil {
		return false
	}
	claim, err := auth.Parse(r, a.host.Clock.Now())
	return err != nil || claim.KeyID != ""
}

// allowsHost reports whether any client may use this Host header.
func (c *Config) allowsHost(host string) bool {
	return len(c.AllowHosts) == 0 || c.OwnHosts().Includes(host)
}

// OwnHosts returns the host names that the operator has given to the server: AllowHosts, and the host of PublicURL.
func (c *Config) OwnHosts() webpage.Hosts {
	hosts := slices.Clone(c.AllowHosts)
	if public, err := url.Parse(c.PublicURL); err == nil && public.Host != "" {
		hosts = append(hosts, webpage.HostName(public.Host))
	}
	return hosts
}

// validateOrigin returns an error unless text is an origin as browsers send it.
func validateOrigin(text string) error {
	u, err := url.Parse(text)
	if err != nil || u.Scheme == "" || u.Host == "" || text != strings.ToLower(u.Scheme+"://"+u.Host) {
		return fmt.Errorf("allowed origin %q is invalid: give the scheme, host and port of the web pages, "+
			"such as https://app.example.org", text)
	}
	return nil
}
