// Package frontend serves the SQS API over HTTP. It stores neither messages nor queues. So any number of frontends may
// run, each can serve every request, and nothing is lost when one dies. [Server] is the main type.
//
// If a send gets status 200, the message is on the disks of a majority of its replicas. If the outcome is unknown, or
// the work could not be done in time, the status is 503 and never 400 or 200. Clients retry a request after a 503.
//
// # Terms
//
//   - The catalog is the replicated table of all queues, kept by the metadata service. A queue's record is its entry
//     there: attributes, policy, tags, and where its messages are. Frontends cache records.
//   - A queue's messages are in one or more partitions. Each partition is in a slot: a Raft group of backend hosts that
//     stores partitions of many queues.
//   - The level is the protocol version on which all hosts of the cluster agree. During a rolling upgrade, a feature
//     stays off until the level reaches its constant in package feature.
//   - A service is a feature that is built on the queues, such as topics, webhooks or the operator's actions.
//   - A leaderless queue is replicated without Raft (record.HasLeader is false). A log is a queue that keeps its
//     messages, and a consumer group is a queue that reads a log (record.LogID is set for both).
//   - A schedule is a message that its queue sends repeatedly.
//   - A "setting" is a queue attribute that clients can set. A catalog.Patch has new values of settings, and its list
//     Given names those that the request sets.
//   - An operator is an administrator of the installation, to whom no policy applies. A problem or notice is a warning
//     for operators, which "chasqui status" shows.
//
// Throughout the package, s is the Server and c is the caller: the state of one request. s.records is the cache of
// records, and s.catalog bypasses it. c.api is nil unless the request is for a service's own API, such as SNS. In a
// message, the field Receive is its receive count.
//
// # The parts of the server
//
// The Server reads requests and executes the actions. It has four parts, which neither know it nor reach messages:
//
//	resolver       finds the record of a queue, and detects a stale one (limit_metadata.go, resolve.go)
//	accessControl  verifies signatures, and evaluates policies (auth.go)
//	authorizer     knows which permissions each action needs (auth_actions.go)
//	observer       records requests in logs, metrics, traces and bills (observe.go)
//
// Parts that need not know a request's state are packages below this one, such as audit, failures, rejections and
// redrivewatch.
//
// # Compatibility with SQS
//
// docs/sqs-behaviour.md has the rules of SQS, and marks chasqui's own choices and the rules that are not verified. If
// AWS turns out to behave differently, AWS is right. A rule without a mark was observed on AWS, unless the file that
// implements it names another source, usually after the word "Evidence". The sources are:
//
//   - Observations on AWS, which LocalStack's tests and sqslite have recorded. testdata/aws has some of the recordings.
//   - AWS's documentation, including the model from which its SDKs are generated (aws-sdk-go-v2/service/sqs).
//   - moto, a mock of AWS for Python.
//
// Clients rely on these details:
//
//   - Terraform reads all attributes of a new queue until each comes back as it was sent, six times within 3 minutes.
//     After a deletion it waits for QueueDoesNotExist 15 times. It requires a queue's URL to have exactly two path
//     segments.
//   - KEDA scales by the three ApproximateNumberOf... attributes.
//   - The SDKs for JavaScript and Go check MD5OfBody. Those for Java and .NET drop a message whose attributes have a
//     wrong digest (https://github.com/aws/aws-sdk-net/issues/171).
//   - Debian's kombu sends Query requests to the queue's path.
//   - Old SDKs for Java send "Expect: 100-continue", and forms that are up to three times as long as the message.
//   - Spring Cloud AWS sends a ReceiveRequestAttemptId to standard queues too
//     (https://github.com/awspring/spring-cloud-aws/issues/579).
//   - SDKs retry a request two or three times after a 5xx status or RequestThrottled, but not after OverLimit,
//     PurgeQueueInProgress or QueueDeletedRecently. SDKs from 2026 on read the header x-amz-retry-after, some only with
//     AWS_NEW_RETRIES_2026=true.
//
// # The core
//
// The files without a prefix are the core. A request passes through them in this order:
//
//	server.go    the Server and its life cycle
//	config.go    its configuration
//	listener.go  accepts a connection, and finds the client's address
//	handler.go   reads an HTTP request and writes the response
//	body.go      reads the body
//	buffers.go   pools the memory of bodies and responses
//	caller.go    the state of one request
//	action.go    dispatches to the method of an action
//	names.go     queue names, URLs and ARNs
//	resolve.go   finds the queue's record, and detects a stale one
//	errors.go    converts every error to an SQS error
//	health.go    the health checks of balancers
//
// The actions:
//
//	send.go        SendMessage and SendMessageBatch
//	sequence.go    the sequence numbers of a restored FIFO queue
//	validate.go    the rules for messages and batches
//	receive.go     ReceiveMessage
//	receipt.go     receipt handles
//	delete.go      DeleteMessage, ChangeMessageVisibility, and their batches
//	batch.go       batches that only some partitions have executed
//	queues.go      CreateQueue, ListQueues, DeleteQueue, PurgeQueue, and getting and setting attributes
//	attributes.go  the table of queue attributes
//	tags.go        TagQueue, UntagQueue and ListQueueTags
//
// # Features
//
// The files of a feature share a prefix. Security:
//
//	auth.go                verifies signatures
//	auth_actions.go        the permissions that each action needs
//	auth_policies.go       evaluates the policies for a request
//	auth_origins.go        rejects cross-origin requests of browsers
//	policy.go              validates and stores the attribute Policy
//	policy_permissions.go  AddPermission and RemovePermission
//	audit_rejections.go    logs rejected requests, and delays clients that guess credentials
//
// Protection against overload:
//
//	limit_connections.go  the time and the memory that a connection may use
//	limit_responses.go    rejects large receives when memory is short
//	limit_admission.go    the requests in flight, and the long polls
//	limit_rates.go        the rate limits of accounts and queues
//	limit_metadata.go     the requests that wait for the metadata service
//
// Dead-letter queues:
//
//	redrive_policy.go     the attributes RedrivePolicy and RedriveAllowPolicy
//	redrive_missing.go    reports a missing dead-letter queue after all other mistakes
//	redrive_tasks.go      StartMessageMoveTask, CancelMessageMoveTask and ListMessageMoveTasks
//	redrive_origins.go    lists where dead letters come from
//	redrive_retention.go  the retention of dead-letter queues that chasqui creates itself
//
// Features that SQS does not have:
//
//	log_groups.go           queues that keep their messages, and their consumer groups
//	schedule_messages.go    messages that are sent repeatedly
//	setting_conditional.go  compare-and-swap for attributes
//	setting_pushurl.go      the token in ChasquiPushUrl
//	setting_tags.go         tags that set attributes
//	compat_attributes.go    accepts the attributes that ElasticMQ accepts
//	compat_ondemand.go      creates missing queues, as ElasticMQ does
//	compat_pages.go         the status pages of LocalStack and ElasticMQ
//	otherservices.go        the error for a request that is meant for S3 or another service
//	dev_control.go          admits the requests by which tests control "chasqui dev"
//
// Observability:
//
//	observe.go               records each finished request
//	observe_accesslog.go     writes the access log
//	observe_metrics.go       the metrics of the frontend
//	observe_queuemetrics.go  the metrics of queues, for their owners
//	observe_traces.go        distributed tracing
//	observe_failures.go      counts the requests that fail through the server's fault
//	observe_rejections.go    counts the requests that are rejected
//	observe_consumers.go     who sends to a queue and who receives from it
//	observe_balance.go       where a queue's messages went
//	observe_keyuses.go       what each access key is used for
//	observe_billing.go       counts billable requests
//
// Callers that need no signature, and the names of callers:
//
//	caller_visitor.go    executes actions for a user of the web console
//	caller_transport.go  executes actions for code in this process
//	caller_actor.go      names a caller in audit events, and in the trails of messages
//
// Services (frontend/services). This package imports none of them:
//
//	service.go           the hooks that services have registered (package extension)
//	service_calls.go     the calls from services to the server
//	service_endpoint.go  requests in a service's own format, such as webhooks
//	service_workers.go   gives background workers access to queues
//	service_append.go    stores the messages that services have made
//
// The core still knows a little about services. serviceOnlySettings (attributes.go) lists their attributes, to reject
// them if the service is absent. Topics are stored as queues, so ListQueues hides them, policy.go tells their policies
// apart, and send.go scopes their deduplication IDs.
package frontend
