package cli

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"
)

// LeadsTo reports whether a URL leads to one of some endpoints. It must have the endpoint's host and port, and begin
// with the endpoint's path, by which a proxy may tell several services apart. Empty endpoints are ignored.
func LeadsTo(link string, endpoints ...string) bool {
	address, path := splitURL(link)
	return address != "" && slices.ContainsFunc(endpoints, func(endpoint string) bool {
		ownAddress, ownPath := splitURL(endpoint)
		return address == ownAddress && strings.HasPrefix(path, ownPath)
	})
}

// splitURL returns HOST:PORT in a form that can be compared, and a path that ends in a slash. The address is "" if the
// text is not a URL.
func splitURL(text string) (address, path string) {
	parsed, err := url.Parse(text)
	if err != nil || parsed.Host == "" {
		return "", ""
	}
	host := strings.TrimSuffix(strings.ToLower(parsed.Hostname()), ".")
	if host == "localhost" {
		host = "127.0.0.1"
	}
	defaultPort := "80"
	if parsed.Scheme == "https" {
		defaultPort = "443"
	}
	return net.JoinHostPort(host, cmp.Or(parsed.Port(), defaultPort)), strings.TrimSuffix(parsed.Path, "/") + "/"
}

// DialAddress returns the HOST:PORT to which commands on this machine connect.
func (c *Context) DialAddress() string {
	address, _ := splitURL(c.Endpoint)
	return cmp.Or(c.Shortcut, address)
}

// Endpoints returns all URLs at which the service of a context is known. Some may be empty.
func (c *Context) Endpoints() []string {
	endpoints := []string{c.Endpoint, c.ServiceURL}
	if c.Shortcut != "" {
		endpoints = append(endpoints, "http://"+c.Shortcut)
	}
	return endpoints
}
