package console

import (
	"strings"

	"chasqui/frontend/policy"
	"chasqui/metadata/catalog"
)

// Pages offer only the actions that can succeed. This file tells them which those are. The API still checks each one.

// queueActions are the permissions on a queue that its buttons need.
var queueActions = []string{
	"SendMessage", "ReceiveMessage", "DeleteMessage", "PurgeQueue", "DeleteQueue", "SetQueueAttributes", "TagQueue",
	"UntagQueue", "StartMessageMoveTask", "CancelMessageMoveTask",
}

// deniedOn returns the queueActions that policies deny the user.
func (c *Console) deniedOn(q *pageRequest, record *catalog.Queue) (denied []string, err error) {
	for _, action := range queueActions {
		err := c.permits(q, action, record)
		if err == nil {
			continue
		}
		if !isForbidden(err) {
			return nil, err
		}
		mayAllow := false
		if action == "TagQueue" || action == "UntagQueue" { // a condition may allow them for some tags only
			if mayAllow, err = c.mayAllow(q, action, "aws:requesttag/", "aws:tagkeys"); err != nil {
				return nil, err
			}
		}
		if !mayAllow {
			denied = append(denied, action)
		}
	}
	return denied, nil
}

// deniedInAccount returns the actions without an existing queue that the user cannot execute.
func (c *Console) deniedInAccount(q *pageRequest) ([]string, error) {
	if q.session.principal.User() == "" {
		return nil, nil
	}
	if mayAllow, err := c.mayAllow(q, "CreateQueue"); mayAllow || err != nil {
		return nil, err
	}
	return []string{"CreateQueue"}, nil
}

// mayAllow reports whether a policy of the user allows an action for some requests. If condition keys are given, only
// policies with one of them count.
func (c *Console) mayAllow(q *pageRequest, action string, keys ...string) (bool, error) {
	user := q.session.principal
	if user.User() == "" {
		return false, nil
	}
	found, err := c.Keys.Find(q.r.Context(), user.Account(), user.User())
	if err != nil || found == nil {
		return false, err
	}
	for _, text := range found.Policies {
		counts := len(keys) == 0
		for _, key := range keys {
			counts = counts || strings.Contains(strings.ToLower(text), key)
		}
		if counts && policy.Load(text, policy.OfUser).MayAllow("sqs:"+action) {
			return true, nil
		}
	}
	return false, nil
}
