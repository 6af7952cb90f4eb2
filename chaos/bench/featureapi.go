package bench

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"sync"
	"time"

	"chasqui/chaos/load"
)

// This file has the features that applications use through the API.

// sendAndDrain fills a new queue, and then drains it.
func (r *featureRun) sendAndDrain(fifo bool, clientsOf func(url string) connector) error {
	url, err := r.newQueue(fifo, nil)
	if err != nil {
		return err
	}
	connect := clientsOf(url)
	if err := r.timed("send", likeSend, func() error { return r.send(connect, r.size) }); err != nil {
		return err
	}
	if err := r.awaitCount(r.size, url); err != nil {
		return err
	}
	if err := r.drain(connect); err != nil {
		return err
	}
	return r.awaitCount(0, url)
}

func standardQueue(r *featureRun) error {
	if r.size == smallSize { // a new process is slow at first, which would flatter the other features
		url, err := r.newBacklog()
		if err != nil {
			return err
		}
		if err := r.checkAndPurge(r.size, url); err != nil {
			return err
		}
	}
	return r.sendAndDrain(false, r.plainClients)
}

func fifoQueue(groups int) func(*featureRun) error {
	return func(r *featureRun) error {
		return r.sendAndDrain(true, func(url string) connector {
			return func(number int) load.Client { return r.cluster.API.FIFOClient(url, number, groups, featureBodies) }
		})
	}
}

func queryProtocol(r *featureRun) error {
	return r.sendAndDrain(false, func(url string) connector {
		return func(number int) load.Client { return r.cluster.API.QueryClient(url, number, featureBodies) }
	})
}

func awsSDK(r *featureRun) error {
	return r.sendAndDrain(false, func(url string) connector {
		return func(number int) load.Client { return r.sdk(r.cluster.API, url, number, featureBodies) }
	})
}

// clientTLS needs its own cluster, because an address with a certificate serves no plain HTTP.
func clientTLS(r *featureRun) error {
	certificate, key := filepath.Join(r.dir, "certificate.pem"), filepath.Join(r.dir, "key.pem")
	trust, err := writeCertificate(certificate, key)
	if err != nil {
		return err
	}
	return r.onNewCluster([]string{"--certificate", certificate, "--certificate-key", key}, func() error {
		r.cluster.API.TLS = trust
		return standardQueue(r)
	})
}

// writeCertificate writes a self-signed certificate and its key, and returns the settings of a client that trusts it.
func writeCertificate(certificateFile, keyFile string) (*tls.Config, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	now := time.Now()
	template := &x509.Certificate{NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(1, 0, 0)}
	for i := range byte(machines) {
		template.IPAddresses = append(template.IPAddresses, net.IPv4(127, 0, 0, 1+i))
	}
	certificate, certificateErr := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	private, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certificateErr, keyErr); err != nil {
		return nil, err
	}
	certificatePEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})
	trust := &tls.Config{ServerName: "127.0.0.1", RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(certificatePEM)
	return trust, errors.Join(os.WriteFile(certificateFile, certificatePEM, 0o600), os.WriteFile(keyFile, keyPEM, 0o600))
}

// topic describes a topic whose subscribers are queues. Its size counts the deliveries, not the publishes.
type topic struct {
	subscribers int
	raw, fifo   bool
}

// topicGroups is the number of message groups in a FIFO topic.
const topicGroups = 1000

// measure takes the time from the first publish until all subscribers have all messages.
func (t topic) measure(r *featureRun) error {
	arn, urls, err := t.create(r)
	if err != nil {
		return err
	}
	connect := func(number int) load.Client { return r.cluster.API.Publisher(arn, number, topicGroups, featureBodies) }
	// The first delivery waits until a frontend has discovered the subscription, or has made the signing key. Its
	// publisher has its own number, and so its own deduplication IDs.
	first := connect(featureClients)
	defer first.Close()
	early, err := load.Send(first)
	if err != nil {
		return err
	}
	if err := r.awaitCount(early, urls...); err != nil {
		return err
	}
	published := r.size / t.subscribers
	err = r.timed("", likeSend, func() error {
		if err := r.send(connect, published); err != nil {
			return err
		}
		if !t.fifo { // a standard topic has delivered a message when it acknowledges it
			return nil
		}
		return r.awaitCount(early+published, urls...)
	})
	if err != nil {
		return err
	}
	if err := r.checkAndPurge(early+published, urls...); err != nil {
		return err
	}
	_, err = r.call(0, "DeleteTopic", "TopicArn="+arn)
	return err
}

// create returns the ARN of a new topic, and the URLs of its subscribers.
func (t topic) create(r *featureRun) (arn string, urls []string, err error) {
	const (
		attribute = "&Attributes.entry.1.key=%s&Attributes.entry.1.value=%t"
		policy    = `{"Version":"2012-10-17","Statement":[{"Effect":"Allow",` +
			`"Principal":{"Service":"sns.amazonaws.com"},"Action":"sqs:SendMessage","Resource":"*",` +
			`"Condition":{"ArnEquals":{"aws:SourceArn":%q}}}]}`
	)
	name := r.newName(t.fifo)
	arn = "arn:aws:sns:us-east-1:" + ownAccount + ":" + name
	form := "Name=" + name
	if t.fifo {
		form += fmt.Sprintf(attribute, "FifoTopic", true)
	}
	if _, err := r.call(0, "CreateTopic", form); err != nil {
		return "", nil, err
	}
	for range t.subscribers {
		url, err := r.newQueue(t.fifo, map[string]string{"Policy": fmt.Sprintf(policy, arn)})
		if err != nil {
			return "", nil, err
		}
		urls = append(urls, url)
		form := "TopicArn=" + arn + "&Protocol=sqs&Endpoint=" + queueARN(url)
		if _, err := r.call(0, "Subscribe", form+fmt.Sprintf(attribute, "RawMessageDelivery", t.raw)); err != nil {
			return "", nil, err
		}
	}
	return arn, urls, nil
}

func queueARN(url string) string { return "arn:aws:sqs:us-east-1:" + ownAccount + ":" + path.Base(url) }

// push takes the time from the first request to an HTTP server until the backlog is empty.
func push(r *featureRun) error {
	url, err := r.newBacklog()
	if err != nil {
		return err
	}
	if err := r.awaitCalm(); err != nil {
		return err
	}
	var mu sync.Mutex // guards the variables below
	var watch stopwatch
	pushed := map[string]bool{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		if n, err := io.Copy(io.Discard, request.Body); err != nil || n != bodyBytes {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		if len(pushed) == 0 {
			watch = r.start()
		}
		pushed[request.Header.Get("X-Aws-Sqsd-Msgid")] = true
	}))
	defer server.Close()
	pushTo := func(server string) error {
		_, err := r.call(0, "SetQueueAttributes", object{"QueueUrl": url, "Attributes": object{"ChasquiPushUrl": server}})
		return err
	}
	if err := pushTo(server.URL); err != nil {
		return err
	}
	if err := r.awaitCount(0, url); err != nil {
		return err
	}
	mu.Lock()
	defer mu.Unlock()
	if len(pushed) != r.size {
		return fmt.Errorf("the server got %d different messages", len(pushed))
	}
	return errors.Join(watch.stop("", likeDrain), pushTo(""))
}
