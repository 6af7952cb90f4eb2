package services_test

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"chasqui/backend/queue"
	"chasqui/frontend/frontendtest"
	"chasqui/frontend/peek"
	"chasqui/frontend/protocol"
	"chasqui/frontend/rates"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/metrics"
	"chasqui/node/nodetest"
)

// The operator's actions read and erase messages, so they must pass all checks that the actions of SQS pass.

// guarded is a frontend that checks signatures and admits one request at a time. Its queue q has one message.
type guarded struct {
	*servicetest.Server
	world              *servicetest.World
	log                *nodetest.Output
	root, ann, foreign frontendtest.Signer
	message            peek.Message
}

func newGuarded(t *testing.T, attributes ...string) *guarded {
	g := &guarded{world: servicetest.NewWorld(t), log: new(nodetest.Output)}
	g.world.Host.Log = slog.New(slog.NewTextHandler(g.log, nil))
	unguarded := g.world.WithServices(t)
	unguarded.SendCopies(unguarded.Create("q", attributes...), "m", 1)
	result := unguarded.OK(protocol.ScanAction, onQ(t, peek.Scan{Limit: 1}))["Result"].(string)
	var page peek.Page
	require.NoError(t, json.Unmarshal([]byte(result), &page))
	g.message = page.Messages[0]

	g.Server = g.world.WithServices(t, func(s *servicetest.Setup) { s.MaxInFlight = 1 })
	var identities *frontendtest.Identities
	identities, g.root, g.ann, g.foreign = g.Signers(g.world.Host.Clock.Now())
	g.EnableAuth(identities)
	return g
}

func onQ(t *testing.T, request any) document {
	text, err := json.Marshal(request)
	require.NoError(t, err)
	return document{"QueueUrl": frontendtest.URLOfQ, "Request": string(text)}
}

// requestFor returns a valid request of an action about the message.
func (g *guarded) requestFor(t *testing.T, action string) document {
	return onQ(t, map[string]any{
		protocol.ScanAction:  peek.Scan{Limit: 1},
		protocol.TakeAction:  peek.Take{Action: peek.Delete, Addresses: []peek.Address{g.message.Address}},
		protocol.TraceAction: document{"query": "m"},
	}[action])
}

// allowForeign returns the request that lets the foreign account execute some actions on q.
func allowForeign(actions string) document {
	return frontendtest.PolicyOfQ(fmt.Sprintf(`{"Effect":"Allow","Principal":{"AWS":%q},"Action":[%s],"Resource":%q}`,
		frontendtest.ForeignAccount, actions, frontendtest.ARNOf("q")))
}

func TestTheOperatorsActionsPassEveryCheck(t *testing.T) {
	checks := map[string]func(t *testing.T, g *guarded, action string, request document){
		"signature": func(t *testing.T, g *guarded, action string, request document) {
			g.root.Secret = "wrong"
			require.Contains(t, g.root.MayNot(action, request), "InvalidSignatureException")
		},
		"permission and audit": func(t *testing.T, g *guarded, action string, request document) {
			anonymous := frontendtest.Signer{Client: g.Client}
			for _, caller := range []frontendtest.Signer{g.ann, g.foreign, anonymous} {
				require.Contains(t, caller.MayNot(action, request), "is not authorized to perform: sqs:receivemessage")
			}
			require.Regexp(t, "msg=refused.*eventName="+action+".*ANN", g.log.String())
		},
		"admission": func(t *testing.T, g *guarded, action string, request document) {
			var rejection string
			g.world.BeforeScan = func(queue.PartitionID) error {
				rejection = g.root.MayNot(action, request)
				return nil
			}
			g.root.May(protocol.ScanAction, g.requestFor(t, protocol.ScanAction))
			require.Contains(t, rejection, "The service is overloaded")
		},
		"rate limit": func(t *testing.T, g *guarded, action string, request document) {
			g.SetRateLimits(rates.New(g.world.Host.Clock, frontendtest.Limits{testAccount: {Rate: 1}}))
			g.root.May(action, request)
			require.Contains(t, g.root.MayNot(action, request), "RequestThrottled")
		},
		"metrics and bill": func(t *testing.T, g *guarded, action string, request document) {
			g.root.May(action, request)
			g.ann.MayNot(action, request)
			page := metrics.NewPage()
			g.Metrics(page)
			var text strings.Builder
			_, err := page.WriteTo(&text)
			require.NoError(t, err)
			require.Regexp(t, `chasqui_requests_total.action="`+action+`",\w+="ok". 1`, text.String())
			require.Regexp(t, `chasqui_requests_total.action="`+action+`",\w+="client". 1`, text.String())
			require.NoError(t, g.Shutdown(t.Context()))
			require.Equal(t, []string{testAccount + " " + testAccount + "/q " + action + " 1"}, g.world.Billed(t))
		},
		"unknown field": func(t *testing.T, g *guarded, action string, request document) {
			request["Request"] = `{"were":1}`
			require.Contains(t, g.root.MayNot(action, request),
				`Value for parameter Request is invalid: json: unknown field "were".`)
			require.Contains(t, g.ann.MayNot(action, request), "AccessDenied")
		},
	}
	for _, action := range []string{protocol.ScanAction, protocol.TakeAction, protocol.TraceAction} {
		for name, check := range checks {
			t.Run(action+" "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					g := newGuarded(t)
					check(t, g, action, g.requestFor(t, action))
				})
			})
		}
	}
}

func TestATakeIsAuthorizedAgainIfItsQueueChanges(t *testing.T) {
	for want, change := range map[string]func(other *servicetest.Server){
		"sqs:deletemessage": func(other *servicetest.Server) {
			other.OK("SetQueueAttributes", allowForeign(`"sqs:ReceiveMessage"`))
		},
		"sqs:receivemessage": func(other *servicetest.Server) {
			other.OK("DeleteQueue", document{"QueueUrl": frontendtest.URLOfQ})
			other.SendCopies(other.Create("q"), "m", 1)
		},
	} {
		g := newGuarded(t)
		g.world.Cooldown = 0
		other := g.world.WithServices(t)
		other.OK("SetQueueAttributes", allowForeign(`"sqs:ReceiveMessage","sqs:DeleteMessage"`))
		isChanged := false
		g.world.Headless = func(command *queue.Command) bool { // the last moment before a command is executed
			if command.Kind == queue.KindTake && !isChanged {
				isChanged = true
				change(other)
			}
			return false
		}
		require.Contains(t, g.foreign.MayNot(protocol.TakeAction, g.requestFor(t, protocol.TakeAction)), want)
		require.Len(t, other.Receive(frontendtest.URLOfQ), 1)
	}
}

func TestAConsumerCannotEraseWhatItHasDeleted(t *testing.T) {
	g := newGuarded(t, "ChasquiKeepDeleted", "3600", "ChasquiDeletionProtection", "true")
	other := g.world.WithServices(t)
	other.OK("SetQueueAttributes", allowForeign(`"sqs:ReceiveMessage","sqs:DeleteMessage"`))
	g.foreign.May(protocol.TakeAction, g.requestFor(t, protocol.TakeAction))
	require.Regexp(t, "msg=audit.*eventName=RemoveMessage.*FOREIGN.*"+g.message.ID, g.log.String())

	erase := onQ(t, peek.Take{Action: peek.EraseAll, State: peek.Deleted})
	require.Contains(t, g.foreign.MayNot(protocol.TakeAction, erase), "sqs:setqueueattributes")
	require.Contains(t, g.root.MayNot(protocol.TakeAction, erase), "Not done: the queue is protected against deletion")
	require.NotContains(t, g.log.String(), "EraseDeletedMessages")

	other.OK("SetQueueAttributes", document{"QueueUrl": frontendtest.URLOfQ,
		"Attributes": document{"ChasquiDeletionProtection": "false"}})
	g.root.May(protocol.TakeAction, erase)
	require.Regexp(t, "msg=audit.*eventName=EraseDeletedMessages.*ROOT", g.log.String())
}
