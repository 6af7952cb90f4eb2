package frontend

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"slices"

	"chasqui/backend/queue"
	"chasqui/frontend/apierror"
	"chasqui/frontend/extension"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file has the three SQS actions for message move tasks. Such a task (a redrive) moves the messages of a
// dead-letter queue to a given destination, or back to where each came from. The partitions of the dead-letter queue
// store and run the task (backend/partitions/tasks.go), so the frontend keeps no state.
//
// "Source" has two meanings in SQS. The source of a task is the dead-letter queue. The sources of a dead-letter queue,
// which ListSources returns, are the queues that send their dead letters to it. This file calls those "origins".

// Evidence: AWS's documentation says that a moved message gets a new time of sending and a new retention period, and
// that only a running task can be cancelled.

// Limits of move tasks, as in SQS.
const (
	movesPerSecondMax  = 500
	tasksListedMax     = 10
	taskHandleBytesMax = 1024
	// originsCheckedMax is how many origins of a dead-letter queue are examined before a task starts.
	originsCheckedMax = 20
)

// taskHandle is the JSON document whose base64 text is a TaskHandle.
type taskHandle struct {
	TaskID    string `json:"taskId"`
	SourceARN string `json:"sourceArn"`
}

// startMessageMoveTask handles StartMessageMoveTask.
func (s *Server) startMessageMoveTask(ctx context.Context, c *caller,
	req *protocol.StartMessageMoveTaskRequest) (protocol.Response, error) {
	if req.SourceARN == "" {
		return nil, missingParameter("SourceArn")
	}
	source, err := s.resolver.queueByARN(ctx, c, req.SourceARN, "SourceArn")
	if err != nil {
		return nil, err
	}
	const noLimit = 0
	rate, err := checkRange(req.MaxPerSecond, intParameter{
		name: "MaxNumberOfMessagesPerSecond", defaultValue: noLimit, min: 1, max: movesPerSecondMax,
		reason: "Must be between 1 and 500, if provided.",
	})
	if err != nil {
		return nil, err
	}
	// Logs, their consumer groups and leaderless queues cannot run tasks. No other queue may use them as its dead-letter
	// queue, but they can still be one: for a topic subscription, or for themselves. So they must be rejected here.
	if source.LogID != 0 || !source.HasLeader() {
		return nil, invalidParameterText("Message move tasks do not support logs, consumer groups or leaderless queues " +
			"(ChasquiReplication). Receive the messages, and send them to the other queue.")
	}
	route, err := s.moveRoute(ctx, c, source, req.DestinationARN)
	if err != nil {
		return nil, err
	}

	// route.Returns tells the task what to do with each message, depending on its origin. A task needs that if it moves
	// messages back, or only those of some origins, such as the subscriptions of one topic.
	movesBack := req.DestinationARN == ""
	filtersByOrigin := route.Returns.Prefix != ""
	var returns *queue.ReturnPolicy
	if movesBack || filtersByOrigin {
		returns = &route.Returns
	}

	// All attempts of one SDK call get the same token, and so the same task ID. A retry then does not start a second task.
	// Other clients have no token, and get a random ID.
	id := queue.TaskID(protocol.RandomID(s.host.Random))
	if token := c.changeID("StartMessageMoveTask", source.Account, source.Name); token != (catalog.RequestID{}) {
		id = queue.TaskID(protocol.NewMessageID(token))
	}
	id, err = s.partitionsFor(&c.requestState, source).StartTask(ctx, source, id, route.Target, returns, int(rate))
	if err != nil {
		return nil, err
	}
	handle := encodeTaskHandle(id, s.config.queueARN(source.Account, source.Name))
	return &protocol.StartMessageMoveTaskResponse{TaskHandle: handle}, nil
}

// moveRoute returns where a new task moves the messages of the dead-letter queue source. destination is an ARN, or ""
// to move them back.
func (s *Server) moveRoute(ctx context.Context, c *caller, source *catalog.Queue,
	destination string) (*extension.MoveRoute, error) {
	const firstPage = ""
	origins, _, err := s.catalog.ListSources(ctx, source.Account, source.Name, firstPage, originsCheckedMax)
	if err != nil {
		return nil, err
	}
	toService := s.services.isMoveTarget(destination)
	movesBack := destination == ""
	hasQueueOrigins := len(origins) > 0

	// Topic subscriptions have dead-letter queues too. They are not in origins, because only the topics service knows
	// them. serviceRoute stays nil if no subscription uses source as its dead-letter queue.
	needsSubscription := toService || !hasQueueOrigins
	mayMoveToSubscription := toService || movesBack
	var serviceRoute *extension.MoveRoute
	if targets := s.services.moveTargets; targets != nil && (needsSubscription || mayMoveToSubscription) {
		serviceRoute, err = targets.Route(ctx, s.describeCaller(c), source, destination, hasQueueOrigins)
		if err != nil {
			return nil, err
		}
	}
	if serviceRoute == nil && needsSubscription {
		return nil, extension.ErrNoDeadLetterQueue
	}
	if serviceRoute != nil && mayMoveToSubscription {
		return serviceRoute, nil
	}

	if movesBack {
		if err := s.checkMoveBack(ctx, source, origins); err != nil {
			return nil, err
		}
	}
	target, err := s.moveTarget(ctx, c, source, destination)
	return &extension.MoveRoute{Target: target}, err
}

// checkMoveBack returns an error if it is certain that no origin can take messages back. origins has the names of the
// first originsCheckedMax origins of the dead-letter queue source.
func (s *Server) checkMoveBack(ctx context.Context, source *catalog.Queue, origins []string) error {
	if len(origins) == 1 && origins[0] == source.Name {
		return invalidParameterText("The queue is its own dead-letter queue, so there is no other source queue to return " +
			"messages to. Specify a DestinationArn.")
	}
	mayTakeBack := func(name string) bool {
		origin, err := s.records.Queue(ctx, source.Account, name)
		return err != nil || origin.HasLeader() // a failed lookup proves nothing
	}
	listIsComplete := len(origins) < originsCheckedMax
	if listIsComplete && !slices.ContainsFunc(origins, mayTakeBack) {
		return invalidParameterText("Messages cannot move back to a leaderless queue (ChasquiReplication). " +
			"Specify a DestinationArn.")
	}
	return nil
}

// queueByARN returns the catalog's record of the queue with an ARN, which must be in the caller's account. parameter
// names the request's parameter in the error.
func (r *resolver) queueByARN(ctx context.Context, c *caller, arn, parameter string) (*catalog.Queue, error) {
	if c.singleAccount {
		arn = r.config.queueARN(c.account, nameInARN(arn))
	}
	target, ok := queue.ParseARN(arn)
	if !ok || target.Account != c.account || !validQueueName(target.Name) {
		return nil, apierror.MissingResource(parameter)
	}
	record, err := r.own.catalog.GetQueue(ctx, target.Account, target.Name)
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return nil, apierror.MissingResource(parameter)
	}
	return record, err
}

// moveTarget validates and returns a task's destination queue. The result is zero if arn is "", which means that each
// message returns to its origin.
func (s *Server) moveTarget(ctx context.Context, c *caller, source *catalog.Queue, arn string) (queue.Target, error) {
	if arn == "" {
		return queue.Target{}, nil
	}
	record, err := s.resolver.queueByARN(ctx, c, arn, "DestinationArn")
	switch {
	case err != nil:
		return queue.Target{}, err
	case record.ID == source.ID:
		return queue.Target{}, invalidParameterText("Source queue arn and destination queue arn cannot be the same.")
	case record.IsLog():
		return queue.Target{},
			invalidParameterText("The destination is a log, whose consumer groups would not get the messages. " +
				"Specify one of the consumer groups.")
	case !record.HasLeader():
		return queue.Target{}, invalidParameterText("Messages cannot move to a leaderless queue (ChasquiReplication).")
	case record.FIFO != source.FIFO:
		return queue.Target{}, invalidParameterText("Source queue and destination queue must be of the same type.")
	}
	return queue.Target{Account: record.Account, Name: record.Name}, nil
}

// cancelMessageMoveTask handles CancelMessageMoveTask.
func (s *Server) cancelMessageMoveTask(ctx context.Context, c *caller,
	req *protocol.CancelMessageMoveTaskRequest) (protocol.Response, error) {
	if req.TaskHandle == "" {
		return nil, missingParameter("TaskHandle")
	}
	id, arn, ok := parseTaskHandle(req.TaskHandle)
	if !ok {
		return nil, invalidParameterText("Value for parameter TaskHandle is invalid.")
	}
	source, err := s.resolver.queueByARN(ctx, c, arn, "SourceArn")
	if err != nil {
		return nil, err
	}
	moved, err := s.partitionsFor(&c.requestState, source).CancelTask(ctx, source, id)
	if err != nil {
		return nil, err
	}
	return &protocol.CancelMessageMoveTaskResponse{Moved: int64(moved)}, nil
}

// listMessageMoveTasks handles ListMessageMoveTasks. The newest task comes first.
func (s *Server) listMessageMoveTasks(ctx context.Context, c *caller,
	req *protocol.ListMessageMoveTasksRequest) (protocol.Response, error) {
	if req.SourceARN == "" {
		return nil, missingParameter("SourceArn")
	}
	source, err := s.resolver.queueByARN(ctx, c, req.SourceARN, "SourceArn")
	if err != nil {
		return nil, err
	}
	limit, err := checkRange(req.MaxResults, intParameter{
		name: "MaxResults", defaultValue: 1, min: 1, max: tasksListedMax,
		reason: "MaxResults must be between 1 and 10.",
	})
	if err != nil {
		return nil, err
	}
	tasks, err := s.partitionsFor(&c.requestState, source).Tasks(ctx, source)
	if err != nil {
		return nil, err
	}

	response := new(protocol.ListMessageMoveTasksResponse)
	sourceARN := s.config.queueARN(source.Account, source.Name)
	for i := range tasks[:min(len(tasks), int(limit))] {
		response.Tasks = append(response.Tasks, s.describeTask(&tasks[i], sourceARN))
	}
	return response, nil
}

// describeTask converts a task to the form that ListMessageMoveTasks returns.
func (s *Server) describeTask(t *queue.TaskState, sourceARN string) protocol.MoveTask {
	task := protocol.MoveTask{SourceARN: sourceARN, Status: taskStatus[t.Status], FailureReason: t.Failure,
		Moved: int64(t.Moved), ToMove: protocol.Some(int64(t.ToMove)), StartedMs: t.StartedMs}
	if t.Status == queue.TaskRunningStatus {
		task.TaskHandle = encodeTaskHandle(t.ID, sourceARN)
	}
	if t.Target != (queue.Target{}) {
		task.DestinationARN = s.config.queueARN(t.Target.Account, t.Target.Name)
		if targets := s.services.moveTargets; targets != nil { // a destination that is not a queue has another ARN
			task.DestinationARN = cmp.Or(targets.TargetARN(t.Target), task.DestinationARN)
		}
	}
	if t.RateMilli > 0 {
		// RateMilli is in thousandths of a message per second. It is the sum of the partitions' shares, and each share was
		// rounded down. So round to the nearest whole number.
		task.MaxPerSecond = protocol.Some(int64(t.RateMilli+500) / 1000)
	}
	return task
}

var taskStatus = map[queue.TaskStatus]string{
	queue.TaskRunningStatus: "RUNNING", queue.TaskCompleted: "COMPLETED", queue.TaskCancelled: "CANCELLED",
	queue.TaskFailed: "FAILED",
}

// encodeTaskHandle returns the TaskHandle of a task.
func encodeTaskHandle(id queue.TaskID, sourceARN string) string {
	document, err := protocol.PlainJSON(taskHandle{TaskID: protocol.MessageID(id).String(), SourceARN: sourceARN})
	if err != nil {
		panic("task handle: " + err.Error()) // two strings can always be encoded
	}
	return base64.StdEncoding.EncodeToString([]byte(document))
}

// parseTaskHandle decodes a TaskHandle. ok is false if text is malformed.
func parseTaskHandle(text string) (id queue.TaskID, sourceARN string, ok bool) {
	if len(text) > taskHandleBytesMax {
		return id, "", false
	}
	document, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return id, "", false
	}
	var handle taskHandle
	if json.Unmarshal(document, &handle) != nil || handle.SourceARN == "" {
		return id, "", false
	}

	// The task ID is a UUID: hexadecimal digits with hyphens.
	digits := make([]byte, 0, 2*len(id))
	for i := range len(handle.TaskID) {
		if handle.TaskID[i] != '-' {
			digits = append(digits, handle.TaskID[i])
		}
	}
	if len(digits) != 2*len(id) {
		return id, "", false
	}
	_, err = hex.Decode(id[:], digits)
	return id, handle.SourceARN, err == nil
}

// Errors of move tasks.
var (
	errTaskRunning = apierror.New(apierror.InvalidParameter,
		"There is already a task running. Only one active task is allowed for "+
			"a source queue arn at a given time.")
	errNoSuchTask = apierror.New(apierror.NoSuchResource, "Task does not exist.")
	errTaskEnded  = apierror.New(apierror.InvalidParameter, "Only active tasks can be cancelled.")
)
