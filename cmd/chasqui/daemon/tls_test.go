//go:build unix

package daemon_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"

	"chasqui/chaos/sdk"
	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/drill"
	"chasqui/node/localcluster"
)

// TestClientsUseTLS sends signed requests through a balancer and TLS. Policies see the client's address, and that it
// uses TLS.
func TestClientsUseTLS(t *testing.T) {
	if !drill.LongBesideOthers(t) {
		return
	}
	t.Setenv(drill.ProgramVariable, "1")
	address := drill.FreeAddress(t)
	args, file := drill.Certified(t, address)
	command := drill.UpOf(t, append(args, "--slots=1", "--metadata=1", "--balancers=1", "--frontends=2")...)
	s := drill.StartSystem(t, address, command.RunUntil)
	drill.RequireHealthy(t, command.Data)

	// The console finds the endpoint, the key and the certificate in the context that "up" has written.
	require.Contains(t, drill.RunCommand(t, "queue create hello"), command.PublicURL+"/"+drill.Account+"/hello")
	require.Contains(t, drill.RunCommand(t, "context env"), "export AWS_CA_BUNDLE="+file+"\n")

	key := drill.KeyIn(drill.RunCommand(t, "context env"))
	trusted := x509.NewCertPool()
	trust := func() {
		certificate, err := os.ReadFile(file)
		require.NoError(t, err)
		require.True(t, trusted.AppendCertsFromPEM(certificate))
	}
	trust()
	client := func(endpoint, from string) *sqs.Client {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
		return sdk.Client(endpoint, key, func(o *sqs.Options) {
			o.HTTPClient = &http.Client{Transport: &http.Transport{
				TLSClientConfig: &tls.Config{RootCAs: trusted}, DialContext: dialer.DialContext, DisableKeepAlives: true,
			}}
		})
	}
	url := command.PublicURL + "/" + drill.Account + "/hello"
	const policy = `{"Version":"2012-10-17","Statement":[` +
		`{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage","Resource":"*","Condition":{"Bool":{"aws:SecureTransport":"false"}}},` +
		`{"Effect":"Deny","Principal":"*","Action":"sqs:SendMessage","Resource":"*","Condition":{"NotIpAddress":{"aws:SourceIp":"127.0.0.1"}}}]}`
	here := client(command.PublicURL, "127.0.0.1")
	found, err := here.GetQueueUrl(s.Context(), &sqs.GetQueueUrlInput{QueueName: aws.String("hello")})
	require.NoError(t, err)
	require.Equal(t, url, *found.QueueUrl)
	_, err = here.SetQueueAttributes(s.Context(), &sqs.SetQueueAttributesInput{QueueUrl: &url,
		Attributes: map[string]string{"Policy": policy}})
	require.NoError(t, err)
	send := func(c *sqs.Client) error {
		_, err := c.SendMessage(s.Context(), &sqs.SendMessageInput{QueueUrl: &url, MessageBody: aws.String("a")})
		return err
	}
	require.NoError(t, send(here))
	plain := client("http://"+drill.LoadCluster(t, command.Data).Of(localcluster.Frontend)[0].Address, "127.0.0.1")
	require.ErrorContains(t, send(plain), "AccessDenied")
	if other := client(command.PublicURL, "127.0.0.2"); hasLoopback("127.0.0.2") {
		require.ErrorContains(t, send(other), "AccessDenied")
	}

	// A new certificate is shown after SIGHUP.
	drill.WriteCertificate(t, file, filepath.Join(filepath.Dir(file), "key.pem"))
	for _, p := range drill.LoadCluster(t, command.Data).Of(localcluster.TLS) {
		process, err := os.FindProcess(p.PID)
		require.NoError(t, err)
		require.NoError(t, process.Signal(syscall.SIGHUP))
	}
	trusted = x509.NewCertPool()
	trust()
	require.Eventually(t, func() bool { return send(client(command.PublicURL, "127.0.0.1")) == nil }, drill.Patience,
		50*time.Millisecond)
	s.Stop()
}

// hasLoopback reports whether an address belongs to this machine. On Linux all of 127.0.0.0/8 do.
func hasLoopback(ip string) bool {
	l, err := net.Listen("tcp", ip+":0")
	return err == nil && l.Close() == nil
}

func TestDevWithTLS(t *testing.T) {
	if !drill.BesideOthers(t) {
		return
	}
	address := drill.FreeAddress(t)
	args, file := drill.Certified(t, address)
	s := drill.StartSystem(t, address, drill.DevOf(t, append(args, "--slots=1", "--auth=on")...).RunUntil)
	require.NotContains(t, drill.RunCommand(t, "queue create hello"), "error")
	require.Contains(t, drill.RunCommand(t, "msg send hello world"), "MESSAGE ID")
	s.Stop()

	foreign := drill.DevOf(t, "--listen="+address, "--certificate="+file,
		"--certificate-key="+filepath.Join(filepath.Dir(file), "key.pem"))
	require.ErrorContains(t, foreign.RunUntil(context.Background(), &cli.Global{Stdout: io.Discard, Stderr: io.Discard}),
		"--public-url")
	_, err := drill.Parse(t, "dev", "--certificate="+file)
	require.ErrorContains(t, err, "must be used together")
}
