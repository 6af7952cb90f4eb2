package frontend

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/protocol"
	"chasqui/frontend/services"
	"chasqui/metadata/catalog"
)

// withServices starts a frontend with all services, to test how the frontend treats their requests. The tests of the
// services themselves are in their packages.
func (w *world) withServices(t testing.TB) *testServer {
	t.Helper()
	s := w.frontend(t)
	services.Install(s.ForServices(), services.Config{}, w)
	return s
}

func TestAFrontendWithoutServicesRefusesWhatTheyOffer(t *testing.T) {
	s := newWorld(t).frontend(t)
	url := s.Create("q")
	for _, name := range serviceOnlySettings {
		require.Contains(t, s.Fails("SetQueueAttributes", document{"QueueUrl": url,
			"Attributes": document{extensionPrefix + name: "http://shop/"}}), "Unknown Attribute "+extensionPrefix+name)
	}
	require.Contains(t, s.RefusesTopic("CreateTopic", "Name", "t"), "InvalidAction")
	require.Contains(t, s.Fails(protocol.TakeAction, document{"QueueUrl": url, "Request": "{}"}), "InvalidAction")
	require.Contains(t, s.Fails("GetQueueAttributes", document{"QueueUrl": url,
		"AttributeNames": []string{schedulesAttribute}}), "Unknown Attribute")
}

func TestEverySecretSettingNeedsAService(t *testing.T) {
	parsers := newWorld(t).withServices(t).services.parsers
	for _, f := range catalog.Settings() {
		if f.Secret(new(catalog.Attributes)) != nil {
			require.Contains(t, serviceOnlySettings, f.Name)
		}
	}
	for _, name := range serviceOnlySettings {
		require.Contains(t, parsers, name)
	}
}
