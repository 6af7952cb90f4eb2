package services_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/frontend"
	"chasqui/frontend/encryption"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/services"
	"chasqui/frontend/services/push"
	"chasqui/frontend/services/servicetest"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/node"
	"chasqui/node/health"
	"chasqui/node/nodetest"
)

// The faults of a pushing frontend.
const (
	noRoute      = "no route"
	silence      = "silence"
	smallPackets = "small packets"
	noPorts      = "no ports"
	lostReceives = "lost receives"
	noStores     = "no stores"
	noLeaders    = "no leaders"
	noCatalog    = "no catalog" // its heartbeats say that it does not push, as during a restart or an election
	unlisted     = "unlisted"   // the topology lacks it
)

// crew is three frontends that share duties, with an application and a queue elsewhere.
type crew struct {
	*servicetest.World
	client  *servicetest.Server
	old     *servicetest.OldService
	network nodetest.MemoryNetwork
	members []*crewMember
	status  atomic.Int32 // of the application

	mu     sync.Mutex // guards the fields below
	posts  int
	worked map[*crewMember]bool // those that have received or fetched messages
}

// crewMember is a frontend with its own ways to the slots and to the outside.
type crewMember struct {
	*crew
	host   node.Host
	pusher *push.Pusher
	fault  atomic.Value
}

func newCrew(t *testing.T) *crew {
	c := &crew{World: servicetest.NewWorld(t), old: servicetest.NewOldService(t), worked: map[*crewMember]bool{}}
	c.client = c.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
	c.status.Store(http.StatusOK)
	listener, err := c.network.Listen("127.0.0.1:80")
	require.NoError(t, err)
	application := &http.Server{Handler: c}
	go func() { _ = application.Serve(listener) }() // returns ErrServerClosed
	t.Cleanup(func() { require.NoError(t, application.Close()) })
	targets, err := push.ParseTargets([]string{"127.0.0.1/32"})
	require.NoError(t, err)
	for i := range 3 {
		m := &crewMember{crew: c, host: c.Host}
		m.host.Name, m.host.External, m.host.Problems = fmt.Sprint("frontend-", i), m, health.NewList(time.Now)
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		config := frontend.DefaultConfig()
		config.Region = frontendtest.Region
		s, err := frontend.NewServer(m.host, config, c, c.NewRecords(), m)
		require.NoError(t, err)
		keys := encryption.NewDataKeys(m.host, c, c.Keyring, nil)
		t.Cleanup(keys.Close)
		s.EnableEncryption(keys)
		t.Cleanup(s.Close)
		m.pusher = services.Install(s.ForServices(), services.Config{Push: true, TopicSignatures: "off"}, c).StartWorkers(
			m.host, push.Config{Targets: targets, Draining: s.Draining, Isolated: func() bool { return m.has(noLeaders) }},
			c, s.ForServices().Records)
		t.Cleanup(m.pusher.Close)
	}
	c.Host.Tasks.Go("heartbeats", func(context.Context) {
		for c.Pause(metadata.EdgeInterval) {
			for _, from := range c.members {
				for _, to := range c.members {
					if declines := from.pusher.Declines(); declines.Any() && from != to {
						to.pusher.TakeDecliners([]metadata.Decliner{{ID: from.host.Name, Declines: declines}})
					}
				}
			}
		}
	})
	return c
}

func (c *crew) Topology(context.Context) (*metadata.Topology, error) {
	var topology metadata.Topology
	for _, m := range c.members {
		if !m.has(unlisted) {
			info := metadata.EdgeInfo{Role: metadata.RoleFrontend, ID: m.host.Name, Pushes: !m.has(noCatalog)}
			topology.Edge = append(topology.Edge, metadata.EdgeView{EdgeInfo: info})
		}
	}
	return &topology, nil
}

func (c *crew) ServeHTTP(response http.ResponseWriter, r *http.Request) {
	if r.Host == "old" {
		c.old.ServeHTTP(response, r)
		return
	}
	var asked sns.Envelope
	switch body, err := io.ReadAll(r.Body); {
	case err != nil:
	case json.Unmarshal(body, &asked) == nil && asked.SubscribeURL != "":
		if link, err := url.Parse(asked.SubscribeURL); err == nil {
			c.client.OpenLink(link)
		}
	default:
		c.mu.Lock()
		defer c.mu.Unlock()
		c.posts++
		response.WriteHeader(int(c.status.Load()))
	}
}

// workers returns the frontends that have taken messages since the last call.
func (c *crew) workers() (found []*crewMember) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for m := range c.worked {
		found = append(found, m)
	}
	clear(c.worked)
	return found
}

// moves returns what the status says about duties that have moved.
func (c *crew) moves() (text string) {
	for _, m := range c.members {
		for _, p := range m.host.Problems.Problems() {
			if p.Code == health.DeliveryMoved {
				text += p.Text
			}
		}
	}
	return text
}

func (m *crewMember) has(fault string) bool { return m.fault.Load() == fault }

func (m *crewMember) Do(ctx context.Context, call backend.Call, slot uint16, c *queue.Command) (*queue.Result, error) {
	if m.has(noLeaders) || m.has(noStores) && (c.Kind == queue.KindSend || c.Kind == queue.KindFetch) {
		return nil, backend.ErrUnavailable
	}
	result, err := m.World.Do(ctx, call, slot, c)
	if err == nil && (len(result.Messages) > 0 || c.Kind == queue.KindFetch) {
		if m.has(lostReceives) {
			<-ctx.Done()
			return nil, backend.ErrUnknownOutcome
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.worked[m] = true
	}
	return result, err
}

func (m *crewMember) Scan(ctx context.Context, slot uint16, id queue.PartitionID,
	query *queue.ScanQuery) (*queue.ScanPage, error) {
	found, err := m.World.Scan(ctx, slot, id, query)
	if m.has(lostReceives) && err == nil && len(found.Messages) > 0 {
		<-ctx.Done()
		return nil, backend.ErrUnavailable
	}
	return found, err
}

func (m *crewMember) Dial(ctx context.Context, _ string, _ func(netip.AddrPort) error) (net.Conn, error) {
	switch {
	case m.has(noRoute):
		return nil, syscall.EHOSTUNREACH
	case m.has(noPorts):
		return nil, node.ErrLocalResource
	}
	conn, err := m.network.Dial(ctx, "127.0.0.1:80")
	return &faultyConn{Conn: nodetest.Lossy(conn, m.loss), of: m}, err
}

func (m *crewMember) loss() nodetest.Loss {
	switch {
	case m.has(silence):
		return nodetest.AllPackets
	case m.has(smallPackets):
		return nodetest.LargePackets
	}
	return nodetest.NoLoss
}

// faultyConn is reset when its frontend has no route or no ports.
type faultyConn struct {
	net.Conn
	of *crewMember
}

func (c *faultyConn) Write(p []byte) (int, error) {
	if c.of.has(noRoute) || c.of.has(noPorts) {
		return 0, syscall.ECONNRESET
	}
	return c.Conn.Write(p)
}

func (c *faultyConn) CloseWrite() error {
	return c.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

// begin sets a duty up that allows one attempt, and passes a message through it. arrived counts the messages since its
// last call.
func (c *crew) begin(t *testing.T, duty string) (usual *crewMember, send func(), arrived func() int) {
	s, body := c.client, strings.Repeat("x", 3000)
	s.Create("dead")
	once := []string{"RedrivePolicy", frontendtest.RedriveTo("dead", 1)}
	arrived = func() (n int) {
		c.mu.Lock()
		defer c.mu.Unlock()
		n, c.posts = c.posts, 0
		return n
	}
	sendTo := func(s *servicetest.Server, url string) func() { return func() { s.SendCopies(url, body, 1) } }
	countAt := func(s *servicetest.Server, url string) func() int {
		return func() int { return s.ReceiveAll(url)[body] }
	}
	switch duty {
	case "push":
		send = sendTo(s, s.Create("q", append(once, "ChasquiPushUrl", "http://shop/")...))
	case "forward":
		send, arrived = sendTo(s, s.Create("q", servicetest.Forwarded("q", once...)...)), countAt(c.old.Server, c.old.URL)
	case "source":
		send, arrived = sendTo(c.old.Server, c.old.URL), countAt(s, s.Create("q", servicetest.Fed("q")...))
	case "server":
		topic := s.Topic("CreateTopic", "Name", "t").Get(t, "TopicArn")
		s.Topic("Subscribe", append(servicetest.WithAttributes(
			"DeliveryPolicy", `{"healthyRetryPolicy":{"numRetries":0,"minDelayTarget":1,"maxDelayTarget":1}}`,
			"RedrivePolicy", `{"deadLetterTargetArn":"`+frontendtest.ARNOf("dead")+`"}`),
			"TopicArn", topic, "Protocol", "http", "Endpoint", "http://shop/")...).Get(t, "SubscriptionArn")
		send = func() { s.Topic("Publish", "TopicArn", topic, "Message", body).Get(t, "MessageId") }
	case "feed":
		topic := s.Topic("CreateTopic", append(servicetest.WithAttributes("FifoTopic", "true"), "Name", "t.fifo")...).
			Get(t, "TopicArn")
		url, _ := s.SubscribeQueue(topic, "q.fifo", servicetest.RawDelivery...)
		arrived, send = countAt(s, url), func() {
			s.Topic("Publish", "TopicArn", topic, "Message", body, "MessageGroupId", "g",
				"MessageDeduplicationId", fmt.Sprint(time.Now().Unix())).Get(t, "MessageId")
		}
	}
	time.Sleep(10 * time.Second)
	send()
	time.Sleep(5 * time.Second)
	require.Equal(t, 1, arrived())
	workers := c.workers()
	require.Equal(t, 1, len(workers))
	return workers[0], send, arrived
}

func (c *crew) deadLetters(t *testing.T) int {
	require.NoError(t, c.Move())
	return len(c.client.Receive(c.client.Create("dead")))
}

func (c *crew) requireOnlyWorker(t *testing.T, usual *crewMember) {
	t.Helper()
	for _, m := range c.workers() {
		require.Equal(t, usual.host.Name, m.host.Name)
	}
	require.Empty(t, c.moves())
}

func TestADutyMovesToAFrontendThatCanDoIt(t *testing.T) {
	outward := []string{noRoute, silence, smallPackets, noPorts, lostReceives, noLeaders}
	for duty, faults := range map[string][]string{
		"push": outward, "server": outward, "forward": outward, "feed": {lostReceives, noStores, noLeaders},
		"source": {noRoute, silence, noPorts, noStores, noLeaders},
	} {
		if testing.Short() && duty != "push" {
			faults = faults[:1]
		}
		for _, fault := range faults {
			t.Run(duty+" with "+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newCrew(t)
					usual, send, arrived := c.begin(t, duty)
					usual.fault.Store(fault)
					send()
					said := ""
					for second := range 59 {
						if time.Sleep(time.Second); second == 50 {
							send()
						}
						said += c.moves()
					}
					got := arrived()
					if duty == "source" { // it hides the message of a broken poll for two minutes
						require.Positive(t, got)
						time.Sleep(70 * time.Second)
						got += arrived()
					}
					require.Equal(t, 2, got)
					require.Zero(t, c.deadLetters(t))
					if fault != noLeaders { // package reach reports it
						require.Contains(t, said, "because this fails on "+usual.host.Name)
					}

					usual.fault.Store("")
					time.Sleep(2 * time.Minute)
					c.workers()
					arrived()
					send()
					time.Sleep(5 * time.Second)
					require.Equal(t, 1, arrived())
					c.requireOnlyWorker(t, usual)
				})
			})
		}
	}
}

// failOthers gives a fault to all frontends but one.
func (c *crew) failOthers(except *crewMember, fault string) {
	for _, m := range c.members {
		if m != except {
			m.fault.Store(fault)
		}
	}
}

// The other frontends disappear for some seconds at any time between the request and the end of the handover.
func TestAShortAbsenceOfTheOtherFrontendsCostsNoAttempt(t *testing.T) {
	const absence = 10 * time.Second
	for _, fault := range []string{noCatalog, unlisted} {
		for after := time.Second; after < time.Minute; after += absence {
			t.Run(fmt.Sprint(fault, " after ", after), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newCrew(t)
					usual, send, arrived := c.begin(t, "push")
					usual.fault.Store(silence)
					send()
					time.Sleep(after)
					c.failOthers(usual, fault)
					time.Sleep(absence)
					c.failOthers(usual, "")
					time.Sleep(time.Minute)
					require.Zero(t, c.deadLetters(t))
					require.Equal(t, 1, arrived())
				})
			})
		}
	}
}

func TestTheLastFrontendCountsItsAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCrew(t)
		usual, send, _ := c.begin(t, "push")
		usual.fault.Store(silence)
		send()
		time.Sleep(10 * time.Second)
		c.failOthers(usual, unlisted)
		time.Sleep(time.Minute)
		require.Equal(t, 1, c.deadLetters(t))
	})
}

func TestNoDutyMovesIfAllFrontendsFail(t *testing.T) {
	for _, duty := range []string{"push", "server"} {
		for _, fault := range []string{noRoute, silence, "status 500"} {
			t.Run(duty+" with "+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newCrew(t)
					usual, send, _ := c.begin(t, duty)
					c.status.Store(http.StatusInternalServerError)
					for _, m := range c.members {
						m.fault.Store(fault)
					}
					send()
					frontendtest.Repeat(2*time.Minute, func() { c.requireOnlyWorker(t, usual) })
					require.Equal(t, 1, c.deadLetters(t), "the application has failed")
				})
			})
		}
	}
}
