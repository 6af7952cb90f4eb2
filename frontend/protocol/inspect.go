package protocol

// This file has the two actions that chasqui adds to the SQS API, with which its command and its console list and take
// messages without receiving them. Their requests and results are JSON documents, which package frontend/peek defines.

// The names of the actions. They have no permissions of their own.
const (
	ScanAction = "ChasquiScanMessages"
	TakeAction = "ChasquiTakeMessages"
)

// InspectRequest is the request of both actions.
type InspectRequest struct{ QueueURL, Request string }

var inspect = parameters[InspectRequest]{
	stringParam("QueueUrl", func(q *InspectRequest) *string { return &q.QueueURL }),
	stringParam("Request", func(q *InspectRequest) *string { return &q.Request }),
}

// InspectResponse is the response of both actions.
type InspectResponse struct{ Result []byte }

func (r *InspectResponse) write(w responseWriter) { w.bytes("Result", r.Result) }
