package daemon

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/encryption"
	"chasqui/node"
	"chasqui/node/hoststatus"
	"chasqui/node/localcluster"
	"chasqui/node/metrics"
	"chasqui/node/real/supervisor"
	"chasqui/node/rpc"
)

func (m *allRoles) startFrontend(ctx context.Context, keyring *encryption.Keyring) (*role, error) {
	if err := m.checkReachableQueues(ctx); err != nil {
		return nil, err
	}
	p := m.process
	listen, err := m.clientAddresses(ctx)
	if err != nil {
		return nil, err
	}
	if err := m.chooseAuth(listen[0], "on"); err != nil {
		return nil, err
	}
	m.clientsAt = listen[0]
	if m.Certificate != "" {
		if err := m.startTLS(listen); err != nil {
			return nil, err
		}
		listen = nil
	}
	frontend := FrontendCommand{
		ID: m.plan.ID, Zone: m.Zone, Listen: append(listen, localcluster.Socket(m.Data, frontendHost)),
		Advertise: cli.Address(m.balancersReach()), Metadata: m.metadataHosts(), RequestTimeout: 5 * time.Second,
		Endpoint: m.endpoint(), apiFlags: m.apiFlags, proxyFlags: m.proxyFlags,
		Keyring: filepath.Join(m.Data, keyringFile),
	}
	frontend.emulation = m.emulation
	frontend.shareCertificate(m.certificateFlags)
	if m.declaration != nil && m.plan.State.HasNoPeers() {
		frontend.holdClients = m.declaration.holdClients
	}
	keyring.Share(p.server)
	role := p.as(frontendHost)
	_, err = frontend.start(m.global, role, keyring)
	m.api = frontend.api
	return role, err
}

// startTLS starts the proxy that clients connect to if they use TLS. It is a process of its own, which reaches nothing
// but the frontend.
func (m *allRoles) startTLS(listen []string) error {
	p := m.process
	executable, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the chasqui binary: %w", err)
	}
	children, err := supervisor.New(p.host, supervisor.DefaultConfig())
	if err != nil {
		return err
	}
	role, control := p.as(tlsHost), localcluster.Socket(m.Data, "tls-control")
	admin, logFile := localcluster.Socket(m.Data, "tls-admin"), filepath.Join(m.Data, "tls.log")
	role.atStop(func() { role.close("TLS proxy", children.Stop) })
	client := rpc.NewClient(p.host, rpc.DefaultConfig())
	role.atStop(client.Close)
	var authorities []string
	if m.ClientCA != "" { // an empty path would be the folder in which the process starts
		authorities = append(authorities, "--client-ca="+m.ClientCA)
	}
	err = children.Start(supervisor.Child{
		Name: tlsHost, Path: executable, LogFile: logFile, Env: append(cli.NoSettings(), "NOTIFY_SOCKET="),
		Args: append([]string{
			"--log-level=" + m.global.LogLevel.String(), "--log-format=" + cmp.Or(string(m.global.LogFormat),
				string(node.LogText)), tlsHost, "--id=" + m.plan.ID, "--listen=" + strings.Join(append(listen, m.entrance()), ","),
			"--frontend=" + localcluster.Socket(m.Data, frontendHost),
			"--control=" + control, "--admin=" + admin, "--plain-cluster",
			"--certificate=" + m.Certificate, "--certificate-key=" + m.CertificateKey,
			"--trusted-proxies=" + strings.Join(m.TrustedProxies, ","),
		}, authorities...),
	})
	if err != nil {
		return err
	}
	p.host.Tasks.Go("adopt the problems of the TLS proxy", func(ctx context.Context) {
		for node.Wait(ctx, p.host.Clock, adoptPause) == nil {
			adoptProblems(ctx, p.host, client, control)
		}
	})
	p.shows(func(page *metrics.Page) { addCertificate(p.host, page, admin) })
	role.watchEntrance(listen[0])
	role.serve(listen[0], func(ctx context.Context) (bool, string) {
		status, err := hoststatus.Ask(ctx, client, control)
		if err != nil {
			return false, rpc.Reason(err) + "; its log is " + logFile
		}
		return status.Healthy, status.Detail
	})
	return nil
}

const (
	// adoptPause is the time between two looks at the problems of the TLS proxy, and adoptTimeout how long it may take
	// to answer.
	adoptPause, adoptTimeout = time.Second, time.Second
	// certificateMetrics is how the names of the metrics begin that only the TLS proxy has.
	certificateMetrics = "chasqui_certificate_"
)

// adoptProblems reports the problems of the TLS proxy as this host's problems, because the proxy is not queried.
func adoptProblems(ctx context.Context, host node.Host, client *rpc.Client, control string) {
	ctx, cancel := context.WithTimeout(ctx, adoptTimeout)
	defer cancel()
	status, err := hoststatus.Ask(ctx, client, control)
	if err != nil {
		return // the health of the role says so
	}
	for _, problem := range status.Problems {
		host.Problems.Note(problem.Code, cmp.Or(problem.Subject, tlsHost), problem.Text)
	}
}

// addCertificate adds to a page what the TLS proxy shows of the certificate at its admin address.
func addCertificate(host node.Host, page *metrics.Page, admin string) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return host.Network.Dial(ctx, admin) }
	client := http.Client{Timeout: adoptTimeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	answer, err := client.Get("http://localhost:80/metrics")
	if err != nil {
		host.Log.Debug("cannot read the metrics of the TLS proxy", "error", err)
		return
	}
	defer answer.Body.Close()
	for lines := bufio.NewScanner(answer.Body); lines.Scan(); {
		series, number, _ := strings.Cut(lines.Text(), " ")
		name, _, _ := strings.Cut(series, "{")
		if value, err := strconv.ParseFloat(number, 64); err == nil && strings.HasPrefix(name, certificateMetrics) {
			page.Add(name, value, "clients")
		}
	}
}
