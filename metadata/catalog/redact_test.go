package catalog

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyTheServerOfAURLIsShown(t *testing.T) {
	for address, want := range map[string]string{
		"https://shop:8443/hook?token=T":            "https://shop:8443/****",
		"https://hooks.example/services/T":          "https://hooks.example/****",
		"https://T@shop":                            "https://shop/****",
		"https://shop/%zzT":                         "****",
		"https://shop/":                             "https://shop/",
		"https://sqs.test/111122223333/orders.fifo": "https://sqs.test/111122223333/orders.fifo",
		"https://sqs.test/111122223333/orders?T":    "https://sqs.test/****",
		"arn:aws:sqs:us-east-1:111122223333:orders": "arn:aws:sqs:us-east-1:111122223333:orders",
	} {
		require.Equal(t, want, RedactURL(address))
	}
	require.Equal(t, "subscribe https://shop/****: failed", RedactURLs("subscribe https://a:b@shop/?c=d,e: failed"))
	event := Event{Changed: map[string]string{"PushUrl": "http://shop/T", "tags": "chasqui:PushUrl=http://shop/T,z=1"}}
	require.Equal(t, map[string]string{"PushUrl": "http://shop/****", "tags": "chasqui:PushUrl=http://shop/****,z=1"},
		event.ShownChanges())
}
