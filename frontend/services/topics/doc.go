// Package topics is the part of SNS that chasqui has. A topic gives each message that is published to it to its
// subscriptions: queues, and HTTP servers. Topics and subscriptions are records in the catalog (metadata/catalog,
// topic.go). Their settings have the names of SNS.
//
// [Service] answers requests that package frontend has read, and that their sender may make. [Frontend] is what it uses
// in return:
//
//	frontend.go           what topics and the frontend know of each other
//	actions.go            creates, shows and changes topics
//	subscriptions.go      creates and ends subscriptions
//	confirmation.go       asks endpoints whether they want to subscribe
//	subscriptionlists.go  shows and changes subscriptions
//	attributes.go         the attributes that can be set on both
//	publish.go            answers Publish and PublishBatch
//	feed.go               gives messages to subscriptions, at once and again later
//	redrive.go            gives subscribers what has come back from a dead-letter queue
//	signer.go             signs messages
//	undelivered.go        tells operators what did not reach a subscriber
package topics
