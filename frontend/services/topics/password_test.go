package topics_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/encryption"
	"chasqui/frontend/services/servicetest"
	"chasqui/node/level/feature"
)

func TestAPasswordOfAnEarlierLevelIsEncryptedAfterTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		var err error
		w.Keyring, err = encryption.NewKeyring(w.Host.Random)
		require.NoError(t, err)
		w.Agreed.Store(feature.SealedPasswords - 1)
		c := w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
		topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
		subscribe := func() {
			c.Topic("Subscribe", "TopicArn", topic, "Protocol", "https", "Endpoint", "https://sealed:hunter2@shop/")
		}
		stored := func() string {
			subscriptions, err := w.Subscriptions(t.Context(), testAccount, "orders")
			require.NoError(t, err)
			require.Len(t, subscriptions, 1)
			return subscriptions[0].Attributes.Topic
		}
		subscribe()
		c.PushTo(w, nil)
		time.Sleep(time.Minute)
		require.Contains(t, stored(), `"Login":"sealed:hunter2"`, "earlier frontends must be able to send it")

		w.Agreed.Store(feature.SealedPasswords)
		time.Sleep(5 * time.Minute)
		sealed := stored()
		require.NotContains(t, sealed, "hunter2")
		require.Contains(t, sealed, `"SealedLogin":"sealed:`)
		subscribe()
		require.Equal(t, sealed, stored(), "the same password changes nothing")
	})
}
