// Package topics implements the part of Amazon SNS that chasqui supports. A topic delivers each published message to
// its subscriptions, which are queues or HTTP servers. Topics and subscriptions are records in the catalog
// (metadata/catalog, topic.go). Their settings have the names of SNS.
//
// [Service] handles the requests that the frontend has decoded, and reaches queues through package extension:
//
//	api.go                registers the API, and says who may execute its actions
//	actions.go            creates, shows and changes topics
//	subscriptions.go      creates and deletes subscriptions
//	removal.go            counts what the removal of a subscription would delete, and remembers that it was removed
//	confirmation.go       asks endpoints whether they want to subscribe
//	secrets.go            encrypts the passwords and tokens in the URLs of subscribers
//	subscriptionlists.go  shows and changes subscriptions
//	attributes.go         the attributes that can be set on both
//	publish.go            handles Publish and PublishBatch
//	full.go               rejects a publish before any delivery if a subscription is full
//	filters.go            matches messages with the filters of subscriptions
//	feed.go               sends messages to subscribed queues, or stores them in the internal queue of the subscription
//	sink.go               delivers from that queue, as a sink of package push
//	post.go               sends messages to HTTP servers
//	deliver.go            stores them in the queue of a subscriber, if its policy allows that
//	deleted.go            delivers to a deleted queue while it can be restored
//	gone.go               skips the subscriptions whose queues are gone for good
//	guarantee.go          limits retries to what the delivery guarantee of a subscriber's queue allows
//	failed.go             sends failed deliveries to the dead-letter queue, or keeps them
//	expiry.go             gives messages up before they expire, or counts them
//	redrive.go            delivers the messages that are redriven from a dead-letter queue
//	archive.go            keeps the messages of a FIFO topic for its ArchivePolicy
//	replay.go             delivers them again to a subscription with a ReplayPolicy
//	trace.go              describes topics for the search that follows a message
//	signer.go             signs messages
//	counts.go             counts what each subscription delivers, filters out and gives up
//	undelivered.go        tells operators what did not reach a subscriber
package topics
