// Package topics is the part of SNS that chasqui has. A topic gives each message that is published to it to its
// subscriptions: queues, and HTTP servers. Topics and subscriptions are records in the catalog (metadata/catalog,
// topic.go). Their settings have the names of SNS.
//
// [Service] answers requests that the frontend has read, and reaches queues through package extension:
//
//	api.go                registers the API, and says who may execute its actions
//	actions.go            creates, shows and changes topics
//	subscriptions.go      creates and ends subscriptions
//	confirmation.go       asks endpoints whether they want to subscribe
//	subscriptionlists.go  shows and changes subscriptions
//	attributes.go         the attributes that can be set on both
//	publish.go            answers Publish and PublishBatch
//	full.go               refuses a publish before any delivery if a subscription is full
//	filters.go            matches messages with the filters of subscriptions
//	feed.go               gives messages to subscriptions, at once and again later
//	deliver.go            stores them in the queue of a subscriber, if its policy allows that
//	promise.go            retries only as far as the queue of a subscriber allows repeats
//	expiry.go             gives messages up before they expire, or counts them
//	redrive.go            gives subscribers what has come back from a dead-letter queue
//	signer.go             signs messages
//	counts.go             counts what each subscription delivers, filters out and gives up
//	undelivered.go        tells operators what did not reach a subscriber
package topics
