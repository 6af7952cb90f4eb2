package daemon

import (
	"chasqui/backend"
	"chasqui/backend/partitions"
	"chasqui/cmd/chasqui/adminserver"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/hostsetup"
	"chasqui/frontend"
	"chasqui/frontend/encryption"
	"chasqui/frontend/identities"
	"chasqui/frontend/services"
	"chasqui/frontend/services/console"
	"chasqui/frontend/tlsproxy"
	"chasqui/metadata"
)

// serveConsole adds the web console to the pages for those who run the system.
func (c *FrontendCommand) serveConsole(g *cli.Global, p *role, server *frontend.Server, client *metadata.Client,
	cache *metadata.Cache, slots *backend.Client, keyring *encryption.Keyring, known *identities.Set,
	logouts *metadata.LogoutStore, installed *services.Set) error {
	login, err := c.issuerFlags.login(g, p.host)
	if err != nil {
		return err
	}
	if login != nil && (p.admin == nil || keyring == nil) {
		return cli.Misconfigured("--login-issuer: the web console needs --admin and a keyring")
	}
	c.consoleTransport = hostsetup.TransportLocal
	if p.admin == nil {
		return nil
	}
	config := console.Config{Open: c.Auth == "off" && cli.IsLoopback(p.admin.Address()), Account: c.Account,
		Region: c.Region, Endpoint: c.Endpoint}
	if c.emulation != nil && c.Auth == "off" { // a container is reached through published ports, and by its name
		config.Open, config.Remote, config.Hosts = true, true, p.admin.AllowedHosts()
	}
	if keyring != nil {
		config.Secrets = keyring.Derive(consoleSecret)
		if login != nil {
			config.Login = &console.Login{Issuer: login, Secret: keyring.Derive("console login at an issuer")[0],
				Operators: c.LoginOperators, Viewers: c.LoginViewers}
		}
	} else if !config.Open {
		p.host.Log.Info("the web console is disabled: its login needs a --keyring")
		return nil
	}
	c.consoleTransport = c.transportAt(p.admin)
	config.NeedsTLS = c.consoleTransport == hostsetup.TransportTLS
	queues := partitions.NewClient(p.host, cache, slots)
	p.atStop(queues.Close)
	sources := console.Sources{API: server, Cluster: client, Records: cache, Queues: queues,
		Messages: installed.Operator, Lives: slots, Logouts: &logouts.Known, LogoutStore: logouts}
	if known != nil {
		sources.Keys = known
	}
	if c.Auth == "on" {
		sources.TopicMaySend = installed.Topics.PolicyAllows
	}
	c.addToConsole(&config, &sources)
	pages, err := console.New(p.host, config, sources)
	if err != nil {
		return err
	}
	p.admin.Mux().Handle(console.Path, pages)
	return nil
}

// enableConsoleTLS makes the admin address accept TLS, if there is a certificate and other machines reach the address.
func (c *FrontendCommand) enableConsoleTLS(g *cli.Global, p *role) error {
	if c.ConsoleCertificate == "" || p.admin == nil || cli.IsLoopback(p.admin.Address()) {
		return nil
	}
	host := p.host.With("part", "console")
	if c.proxyHasCertificate {
		host.Problems = nil // the TLS proxy reports the problems of these files
	}
	files := tlsproxy.Files{Certificate: c.ConsoleCertificate, Key: c.ConsoleCertificateKey}
	config, err := tlsproxy.ServerConfig(host, files, func(path string) ([]byte, error) { return cli.ReadFile(g, path) })
	if err != nil {
		return cli.Misconfigured("the certificate of the web console: %w", err)
	}
	p.admin.EnableTLS(config)
	return nil
}

// transportAt returns how browsers reach a console at an admin address.
func (c *FrontendCommand) transportAt(admin *adminserver.Server) hostsetup.Transport {
	switch {
	case cli.IsLoopback(admin.Address()):
		return hostsetup.TransportLocal
	case c.BehindHTTPProxy:
		return hostsetup.TransportProxy
	case admin.HasTLS():
		return hostsetup.TransportTLS
	}
	return hostsetup.TransportPlain
}

// shareCertificate gives the console the certificate of the TLS proxy that runs beside the frontend.
func (c *FrontendCommand) shareCertificate(f certificateFlags) {
	c.ConsoleCertificate, c.ConsoleCertificateKey, c.proxyHasCertificate = f.Certificate, f.CertificateKey, true
}

// consoleSecret is the purpose of the keys that authenticate login links.
const consoleSecret = "console login"

// consoleURL returns where a browser on this machine finds the web console of a process with an admin address.
// hasTLS says that the process has a certificate.
func consoleURL(admin string, hasTLS bool) string {
	return consoleRedirect(cli.LocalAddress(admin), hasTLS)
}

// consoleRedirect is consoleURL for services.Config, which replaces an unspecified host by that of each request.
func consoleRedirect(admin string, hasTLS bool) string {
	if admin == "" {
		return ""
	}
	if hasTLS && !cli.IsLoopback(admin) {
		return "https://" + admin + console.Path
	}
	return "http://" + admin + console.Path
}
