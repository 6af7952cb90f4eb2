package frontend

import (
	"context"
	"errors"
	"slices"
	"strings"

	"chasqui/frontend/apierror"
	"chasqui/frontend/precondition"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file implements compare-and-swap for attributes, which SQS lacks. A client sends the header Chasqui-If-Unchanged
// (precondition.Header) with hashes of the attribute values that it has read. The change is then made only if the
// attributes still have those values. So two clients that edit the same policy do not overwrite each other.

// conditionalActions are the actions that evaluate precondition.Header.
var conditionalActions = []string{"SetQueueAttributes", "SetTopicAttributes", "SetSubscriptionAttributes"}

// precondition returns the request's precondition.Header, or "".
func (c *caller) precondition() string {
	if c.httpRequest == nil {
		return ""
	}
	return strings.Join(c.httpRequest.Header[precondition.Header], ",")
}

// rejectUnusedPrecondition returns an error if the request has a precondition that its action would ignore.
func (c *caller) rejectUnusedPrecondition(action *protocol.Action) error {
	if c.precondition() == "" || slices.Contains(conditionalActions, action.Name) {
		return nil
	}
	return precondition.Invalid("it is supported only for " + strings.Join(conditionalActions, ", "))
}

// setAttributesIf changes a queue's record in the catalog if the precondition in header holds. An empty header always
// holds. The check and the change are atomic, because the catalog applies the change only if the record still has the
// version that was checked. Otherwise setAttributesIf starts again with the new version.
func (s *Server) setAttributesIf(ctx context.Context, header string,
	request metadata.SetRequest) (*catalog.Queue, error) {
	if header == "" {
		return s.catalog.SetAttributes(ctx, request)
	}
	for range changeAttemptsMax {
		record, err := s.catalog.GetQueue(ctx, request.Account, request.Name)
		if err != nil {
			return nil, err
		}
		if err := s.checkPrecondition(ctx, header, record, &request); err != nil {
			return nil, err
		}
		request.IfVersion = record.Version
		record, err = s.catalog.SetAttributes(ctx, request)
		if !errors.Is(err, metadata.ErrConflict) {
			return record, err
		}
	}
	return nil, apierror.ErrNotDone // every attempt conflicted with a concurrent change
}

// checkPrecondition returns an error unless the precondition in header holds for record. It compares the values in the
// form that GetQueueAttributes returns.
//
// The request may be a retry whose first attempt has succeeded. So it is no conflict if an attribute already has its
// requested value.
func (s *Server) checkPrecondition(ctx context.Context, header string, record *catalog.Queue,
	request *metadata.SetRequest) error {
	viewOf := func(a catalog.Attributes) (_ *queueView, err error) {
		a.Policy = s.access.policyForClients(a.Policy)
		a.PushUrl, err = s.keys.ShownURL(ctx, record, a.PushUrl)
		return &queueView{record: &catalog.Queue{FIFO: record.FIFO, Attributes: a}}, err
	}
	before, err := viewOf(record.Attributes)
	if err != nil {
		return err
	}
	after, err := viewOf(request.Attributes)
	if err != nil {
		return err
	}

	current := map[string]string{}   // the value of each attribute that a precondition may name
	requested := map[string]string{} // the values that the request sets
	for _, row := range attributes { // the table of all queue attributes (attributes.go)
		if row.setting == nil || row.setting.Secret(&record.Attributes) != nil {
			continue // computed attributes and secrets cannot be named
		}
		current[row.name] = row.format(before)
		if slices.Contains(request.Given, row.setting.Name) {
			requested[row.name] = row.format(after)
		}
	}
	return precondition.Check(header, current, requested)
}
