// Package sns has the API of Amazon SNS, as far as it needs no topic: the form of requests and answers, the rules for
// what a request may contain, and the texts that subscribers get. Package frontend executes the actions.
//
//   - [ActionNamed] and [Decode] read a request, which is a plain struct of requests.go. [protocol.XML] writes the
//     answer, which is a struct of responses.go, or an [Error].
//   - [CheckTopicName], [ParseTopicARN] and [ParseSubscriptionARN] check names. [PublishRequest.ARN], [Content.Check]
//     and [PublishBatchRequest.Check] check messages, and return each as a [Message].
//   - [Message.Notification], [SubscriptionConfirmation] and [UnsubscribeConfirmation] make an [Envelope]. A [Signer]
//     signs it, and [Envelope.JSON] returns the text for the subscriber.
//   - [ParseTopicDeliveryPolicy] and [ParseDeliveryPolicy] read delivery policies. Their String is what AWS shows.
//     [Effective] is the policy of one subscription, and [RetryPolicy.Wait] the time before each retry.
//   - [DefaultPolicy] is the policy of a new topic.
//
// Everything here is pure, and safe for concurrent use.
package sns
