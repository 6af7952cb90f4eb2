package topics_test

import (
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/encryption"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
)

func TestAPasswordOfAnEarlierLevelIsEncryptedAfterTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		var err error
		w.Keyring, err = encryption.NewKeyring(w.Host.Random)
		require.NoError(t, err)
		c := w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
		topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
		subscribe := func() {
			c.Topic("Subscribe", "TopicArn", topic, "Protocol", "https", "Endpoint", "https://sealed:hunter2@shop/")
		}
		record := func() *catalog.Queue {
			subscriptions, err := w.Subscriptions(t.Context(), testAccount, "orders")
			require.NoError(t, err)
			require.Len(t, subscriptions, 1)
			return subscriptions[0]
		}
		stored := func() string { return record().Attributes.Topic }
		subscribe()
		plain := regexp.MustCompile(`"SealedLogin":"[^"]*"`).ReplaceAllString(stored(), `"Login":"sealed:hunter2"`)
		w.Change(t, &catalog.Command{
			Kind: catalog.KindSetAttributes, Account: testAccount, Name: record().Name,
			Patch: catalog.Patch{Given: []string{"Topic"}, Values: catalog.Attributes{Topic: plain}},
		})
		require.Contains(t, stored(), "hunter2")

		c.PushTo(w, nil)
		time.Sleep(5 * time.Minute)
		sealed := stored()
		require.NotContains(t, sealed, "hunter2")
		require.Contains(t, sealed, `"SealedLogin":"sealed:`)
		subscribe()
		require.Equal(t, sealed, stored(), "the same password changes nothing")
	})
}
