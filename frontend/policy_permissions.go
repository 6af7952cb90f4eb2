package frontend

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"chasqui/frontend/apierror"
	"chasqui/frontend/policy"
	"chasqui/frontend/protocol"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// AddPermission and RemovePermission edit the JSON document in a queue's Policy attribute. A permission is one
// statement of that policy, and its label is the statement's Sid.

// Evidence: the limit on actions is from AWS's documentation. As in moto, owner-only actions cannot be granted. As
// observed on AWS, a statement has a single account or action as a string, and several as a list.

// Limits of permissions, as in SQS.
const (
	labelBytesMax        = 80
	permissionActionsMax = 7
)

// changeAttemptsMax bounds the attempts of a read-modify-write on a queue that conflicts with concurrent changes.
const changeAttemptsMax = 5

// policyVersion is the version of policies that AddPermission creates.
const policyVersion = "2008-10-17"

// addPermission handles AddPermission.
func (s *Server) addPermission(ctx context.Context, c *caller,
	req *protocol.AddPermissionRequest) (protocol.Response, error) {
	switch {
	case req.Label == "":
		return nil, missingParameter("Label")
	case len(req.Accounts) == 0:
		return nil, missingParameter("AWSAccountIds")
	case len(req.Actions) == 0:
		return nil, missingParameter("Actions")
	}
	return s.changePolicy(ctx, c, req.QueueURL, func(arn string, document *policy.Document) error {
		if err := s.validateNewPermission(ctx, req); err != nil {
			return err
		}
		if document.IndexOfLabel(req.Label) >= 0 {
			return invalidParameter(req.Label, "Label", "Already exists.")
		}
		if document.Version == "" { // the queue has no policy yet
			document.Version = policyVersion
			document.ID = arn + "/SQSDefaultPolicy"
		}
		var actions []string
		for _, action := range req.Actions {
			actions = append(actions, "SQS:"+action)
		}
		return document.Allow(req.Label, req.Accounts, actions, arn)
	})
}

// removePermission handles RemovePermission. If no statement is left, it removes the whole policy.
func (s *Server) removePermission(ctx context.Context, c *caller,
	req *protocol.RemovePermissionRequest) (protocol.Response, error) {
	if req.Label == "" {
		return nil, missingParameter("Label")
	}
	return s.changePolicy(ctx, c, req.QueueURL, func(_ string, document *policy.Document) error {
		at := document.IndexOfLabel(req.Label)
		if at < 0 {
			return invalidParameter(req.Label, "Label", "can't find label.")
		}
		document.Statement = slices.Delete(document.Statement, at, at+1)
		return nil
	})
}

// validateNewPermission validates the label, accounts and actions of a new permission.
func (s *Server) validateNewPermission(ctx context.Context, req *protocol.AddPermissionRequest) error {
	switch {
	case len(req.Label) > labelBytesMax || !onlyBytes(req.Label, isWordByte):
		return invalidParameter(req.Label, "Label",
			"Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length.")
	case len(req.Actions) > permissionActionsMax:
		return tooManyActions(len(req.Actions))
	}

	for _, account := range req.Accounts {
		exists := isAccount(account)
		if exists && s.access.identities != nil { // without authentication, any account number is accepted
			found, err := s.findIdentity(ctx, account, "")
			if err != nil {
				return err
			}
			exists = found != nil
		}
		if !exists {
			return invalidParameter(account, "PrincipalId", "Unable to verify.")
		}
	}

	for _, action := range req.Actions {
		if policy.OwnerOnly(action) {
			return invalidParameter("SQS:"+action, "ActionName", "Only the queue owner is allowed to invoke this action.")
		}
		// Batch actions cannot be named, because the permission for the single action covers them.
		_, isAction := protocol.ActionNamed(action)
		isOwn := strings.HasPrefix(action, "Chasqui") // such as protocol.ScanAction, which has no permission either
		if action != "*" && (!isAction || isOwn || strings.HasSuffix(action, "Batch")) {
			return invalidParameter("SQS:"+action, "ActionName",
				"Please refer to the appropriate WSDL for a list of valid actions.")
		}
	}
	return nil
}

// changePolicy reads a queue's policy, calls edit with the queue's ARN and the policy, and writes the result back. If
// the queue was changed concurrently, it starts again.
func (s *Server) changePolicy(ctx context.Context, c *caller, queueURL string,
	edit func(arn string, document *policy.Document) error) (protocol.Response, error) {
	account, name, err := c.parseQueueURL(queueURL)
	if err != nil {
		return nil, err
	}
	for range changeAttemptsMax {
		record, err := s.catalog.GetQueue(ctx, account, name)
		if err != nil {
			return nil, err
		}
		document, err := policy.ReadDocument(record.Attributes.Policy)
		if err != nil {
			return nil, apierror.InvalidAttribute("Policy", "")
		}
		if err := edit(s.config.queueARN(account, name), document); err != nil {
			return nil, err
		}

		text := ""
		if len(document.Statement) > 0 {
			text, err = protocol.PlainJSON(document)
			if err != nil {
				return nil, err
			}
		}
		// The edit may have made the policy too long, so validate it again. The limit applies to the form that a client would
		// write, without the unique IDs of users.
		if err := parsePolicy(new(catalog.Attributes), catalog.PolicyWithUserNames(text)); err != nil {
			return nil, err
		}

		response, err := s.changeQueue(ctx, c, metadata.SetRequest{Account: account, Name: name, IfVersion: record.Version,
			Given: []string{"Policy"}, Attributes: catalog.Attributes{Policy: text}})
		if !errors.Is(err, metadata.ErrConflict) {
			return response, err
		}
	}
	return nil, apierror.ErrNotDone // every attempt conflicted with a concurrent change
}

func tooManyActions(count int) error {
	return apierror.New(apierror.OverLimit, strconv.Itoa(count)+" Actions were found, maximum allowed is "+
		strconv.Itoa(permissionActionsMax)+".")
}
