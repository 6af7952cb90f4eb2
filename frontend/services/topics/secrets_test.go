package topics_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/encryption"
	"chasqui/frontend/services/servicetest"
	"chasqui/metadata/catalog"
	"chasqui/node/level/feature"
)

func TestTheSecretsOfAnEarlierLevelAreEncryptedAfterTheUpgrade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		var err error
		w.Keyring, err = encryption.NewKeyring(w.Host.Random)
		require.NoError(t, err)
		w.Agreed.Store(feature.SealedPushURLs - 1)
		c := w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures)
		topic := c.Topic("CreateTopic", "Name", "orders").Get(t, "TopicArn")
		subscribe := func() {
			c.Topic("Subscribe", "TopicArn", topic, "Protocol", "https", "Endpoint", "https://sealed:hunter2@shop/token1")
		}
		record := func() *catalog.Queue {
			subscriptions, err := w.Subscriptions(t.Context(), testAccount, "orders")
			require.NoError(t, err)
			require.Len(t, subscriptions, 1)
			return subscriptions[0]
		}
		stored := func() string { return record().Attributes.Topic }
		subscribe()
		var set map[string]string
		require.NoError(t, json.Unmarshal([]byte(stored()), &set))
		delete(set, "SealedLogin")
		set["Login"] = "sealed:hunter2"
		plain, err := json.Marshal(set)
		require.NoError(t, err)
		w.Change(t, &catalog.Command{
			Kind: catalog.KindSetAttributes, Account: testAccount, Name: record().Name,
			Patch: catalog.Patch{Given: []string{"Topic"}, Values: catalog.Attributes{Topic: string(plain)}},
		})
		require.Contains(t, record().Attributes.PushUrl, "token1", "the last release must be able to call it")
		require.Contains(t, stored(), "hunter2")

		w.Agreed.Store(feature.SealedPushURLs)
		c = w.WithServices(t, servicetest.AllowPush, servicetest.WithoutSignatures) // its cache is empty
		c.PushTo(w, nil)
		time.Sleep(5 * time.Minute)
		sealed := stored()
		require.NotRegexp(t, "hunter2|token1", sealed+record().Attributes.PushUrl)
		require.Contains(t, sealed, `"SealedLogin":"sealed:`)
		subscribe()
		require.Equal(t, sealed, stored(), "the same password changes nothing")
	})
}
