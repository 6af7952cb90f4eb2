package frontend

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/services"
	"chasqui/metadata/catalog"
)

// The tests of the SQS API use world.frontend, which has no services. Those of services use world.withServices.

// Attributes of services.
const (
	pushURLAttribute    = "ChasquiPushUrl"
	pushSecretAttribute = "ChasquiPushSecret"
	pushKeyAttribute    = "ChasquiPushKey"
	sourceURLAttribute  = "ChasquiSourceUrl"
	sourceKeyAttribute  = "ChasquiSourceKey"
)

// setup is the configuration of a frontend and its services.
type setup struct {
	*Config
	services services.Config
}

// withServices starts a frontend of the world with all services.
func (w *world) withServices(t testing.TB, adjust ...func(*setup)) *testServer {
	t.Helper()
	var chosen setup
	s := w.frontend(t, func(config *Config) {
		chosen.Config = config
		for _, f := range adjust {
			f(&chosen)
		}
	})
	s.installed = services.Install(s.ForServices(), chosen.services, w)
	return s
}

// protectedWithServices is like protected.
func protectedWithServices(t *testing.T, w *world,
	adjust ...func(*setup)) (identities *fixedIdentities, root, ann, foreign signer) {
	t.Helper()
	return protect(w, w.withServices(t, adjust...))
}

func TestAFrontendWithoutServicesRefusesWhatTheyOffer(t *testing.T) {
	s := topicClient{newWorld(t).frontend(t)}
	url := s.create("q")
	for _, name := range needService {
		require.Contains(t, s.fails("SetQueueAttributes", document{"QueueUrl": url,
			"Attributes": document{ourPrefix + name: "http://shop/"}}), "Unknown Attribute "+ourPrefix+name)
	}
	require.Contains(t, s.refusesTopic("CreateTopic", "Name", "t"), "InvalidAction")
}

func TestEverySecretSettingNeedsAService(t *testing.T) {
	parsers := newWorld(t).withServices(t).services.parsers
	for _, f := range catalog.Settings() {
		if f.Secret(new(catalog.Attributes)) != nil {
			require.Contains(t, needService, f.Name)
		}
	}
	for _, name := range needService {
		require.Contains(t, parsers, name)
	}
}
