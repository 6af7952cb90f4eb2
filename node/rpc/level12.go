package rpc

import (
	"fmt"
	"strings"
)

// A binary of level 12 has the fields of a RemoteError only within its message. Delete this file when level 12 is no
// longer supported.

// level12Prefix is followed by the needed level.
const level12Prefix = "all hosts must run a version of level "

// forLevel12 returns the error with its fields in the message.
func (e *RemoteError) forLevel12() *RemoteError {
	message := e.Message
	if e.Leader != (Hint{}) {
		message = e.Leader.HostID + " " + e.Leader.Address
	}
	if e.NeededLevel != 0 {
		message = fmt.Sprintf("%s%d first, and the cluster must have reached this level", level12Prefix, e.NeededLevel)
	}
	return &RemoteError{Code: e.Code, Message: message}
}

// parseLevel12 sets the fields that the message has.
func (e *RemoteError) parseLevel12() {
	switch e.Code {
	case CodeNotLeader:
		if hostID, address, found := strings.Cut(e.Message, " "); found {
			e.Leader = Hint{HostID: hostID, Address: address}
			e.Message = ""
		}
	case CodeUnavailable:
		_, rest, _ := strings.Cut(e.Message, level12Prefix)
		var needed int
		if _, err := fmt.Sscan(rest, &needed); err == nil {
			e.NeededLevel = needed
		}
	}
}
