package access

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"chasqui/cmd/chasqui/cli"
	"chasqui/frontend/peek"
)

// callAPI calls protocol.ScanAction or protocol.TakeAction. lost is true if the outcome of an attempt is unknown.
func (in *Inspector) callAPI(ctx context.Context, action string, request, response any) (lost bool, err error) {
	document, err := json.Marshal(request)
	if err != nil {
		return false, err
	}
	call := extraAction{name: action}
	call.request, err = json.Marshal(map[string]string{"QueueUrl": in.url, "Request": string(document)})
	if err != nil {
		return false, err
	}
	var attempts Attempts
	_, err = in.connection.ListQueueTags(ctx, &sqs.ListQueueTagsInput{QueueUrl: &in.url}, call.replace, attempts.Watch)
	if err != nil {
		return attempts.MayHaveWorked(err), in.explain(ctx, err)
	}

	var body struct{ Result string }
	err = json.Unmarshal(call.response, &body)
	if err == nil {
		err = json.Unmarshal([]byte(body.Result), response)
	}
	if err != nil {
		return true, in.unlessOtherService(ctx, fmt.Errorf("%s: the response is malformed: %w", in.name, err))
	}
	in.isChasqui = true
	return attempts.unknown, nil
}

// explain is Connection.Explain for an error of callAPI.
func (in *Inspector) explain(ctx context.Context, err error) error {
	explained := in.connection.Explain(in.name, err)
	response, responded := errors.AsType[*smithyhttp.ResponseError](err)
	switch {
	case !responded || response.HTTPStatusCode() == 0 || cli.ExitCode(explained, 0) == cli.ExitNotFound:
		return explained
	case HasCode(err, "InvalidParameterValue"):
		explained = peek.Refusal(rejectionIn(err).Message)
	}
	return in.unlessOtherService(ctx, explained)
}

// unlessOtherService returns failure if the service is chasqui. Emulators respond to an unknown action in many ways,
// also with status 500, so it asks for an attribute that every queue of chasqui has.
func (in *Inspector) unlessOtherService(ctx context.Context, failure error) error {
	if in.isChasqui {
		return failure
	}
	const attribute = "ChasquiDelivery"
	attributes, err := in.connection.Attributes(ctx, &in.url, attribute)
	switch {
	case attributes[attribute] != "":
		in.isChasqui = true
	case err == nil, HasCode(err, "InvalidAttributeName", "InvalidParameterValue"):
		return fmt.Errorf("%s is another service: %w", in.connection.endpoint, ErrOtherService)
	}
	return failure
}

// IsDenied reports whether a service has rejected a request for lack of a permission.
func IsDenied(err error) bool { return HasCode(err, "AccessDenied", "AccessDeniedException") }

// extraAction is a call of an action that the SDK does not know. It takes the place of a known action, so that the SDK
// signs it, retries it and decodes its errors as usual.
type extraAction struct {
	name string
	// request and response are the bodies, in JSON.
	request, response []byte
}

// replace is an option of the known action.
func (a *extraAction) replace(o *sqs.Options) {
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		return errors.Join(
			stack.Build.Add(middleware.BuildMiddlewareFunc("ExtraRequest", a.writeRequest), middleware.Before),
			stack.Deserialize.Add(middleware.DeserializeMiddlewareFunc("ExtraResponse", a.readResponse), middleware.After),
		)
	})
}

func (a *extraAction) writeRequest(ctx context.Context, in middleware.BuildInput,
	next middleware.BuildHandler) (out middleware.BuildOutput, metadata middleware.Metadata, err error) {
	request, ok := in.Request.(*smithyhttp.Request)
	if !ok {
		return out, metadata, fmt.Errorf("request is a %T", in.Request)
	}
	request.Header.Set("X-Amz-Target", "AmazonSQS."+a.name)
	in.Request, err = request.SetStream(bytes.NewReader(a.request))
	if err != nil {
		return out, metadata, err
	}
	return next.HandleBuild(ctx, in)
}

// readResponse keeps the body of a successful response, and leaves an empty one to the SDK.
func (a *extraAction) readResponse(ctx context.Context, in middleware.DeserializeInput,
	next middleware.DeserializeHandler) (middleware.DeserializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleDeserialize(ctx, in)
	response, ok := out.RawResponse.(*smithyhttp.Response)
	if err != nil || !ok || response.StatusCode != http.StatusOK {
		return out, metadata, err
	}
	a.response, err = io.ReadAll(response.Body)
	if err = errors.Join(err, response.Body.Close()); err != nil {
		return middleware.DeserializeOutput{}, metadata, &smithyhttp.RequestSendError{Err: err}
	}
	response.Body = io.NopCloser(strings.NewReader("{}"))
	return out, metadata, nil
}
