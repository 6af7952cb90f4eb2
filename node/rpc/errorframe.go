package rpc

import (
	"errors"
	"fmt"

	"chasqui/node/msgpack"
)

// This file encodes a RemoteError. An error frame has only the message. If the error has further fields, it travels in
// a detailed error frame, whose body is a msgpack array:
//
//	[message, host ID of the leader, address of the leader, needed level]

const (
	// hintBytesMax bounds each part of a Hint on the wire.
	hintBytesMax = 512
	// detailedMessageBytesMax leaves enough space for the other fields within ErrorMessageBytesMax.
	detailedMessageBytesMax = ErrorMessageBytesMax - 3*hintBytesMax
)

// detailedError is a RemoteError in the body of a detailed error frame.
type detailedError RemoteError

// Fields implements msgpack.Record.
func (e *detailedError) Fields(f *msgpack.Fields) {
	f.Begin(4)
	f.Cut(&e.Message, detailedMessageBytesMax)
	f.Cut(&e.Leader.HostID, hintBytesMax)
	f.Cut(&e.Leader.Address, hintBytesMax)
	f.Int(&e.NeededLevel)
}

// errorResponse returns the frame that responds with err.
func errorResponse(err error) responseFrame {
	remote := &RemoteError{Code: CodeInternal}
	if !errors.As(err, &remote) {
		remote.Message = err.Error()
	}
	if remote.Leader != (Hint{}) || remote.NeededLevel != 0 {
		body := msgpack.Encode((*detailedError)(remote))
		return responseFrame{kind: frameDetailedError, code: uint16(remote.Code), body: body}
	}
	message := remote.Message[:min(len(remote.Message), ErrorMessageBytesMax)]
	return responseFrame{kind: frameError, code: uint16(remote.Code), body: []byte(message)}
}

// remoteError returns the content of an error frame or a detailed error frame. The frame's method field holds the error
// code. The second result is errBadFrame if the body is malformed.
func (f frame) remoteError() (*RemoteError, error) {
	remote := &RemoteError{Code: Code(f.method)}
	if f.kind == frameDetailedError {
		if err := msgpack.Decode(f.body, (*detailedError)(remote)); err != nil {
			return nil, fmt.Errorf("%w: %w", errBadFrame, err)
		}
		return remote, nil
	}
	remote.Message = string(f.body)
	return remote, nil
}
