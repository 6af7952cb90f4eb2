package frontend

import (
	"context"
	"errors"

	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// This file reports a missing dead-letter queue only if nothing else is wrong with a request. Our tools rely on that
// (catalog.MissingTarget).

// deferMissingTarget is called for a RedrivePolicy whose dead-letter queue does not exist. It changes the patch so that
// the catalog will reject it.
func (c *caller) deferMissingTarget(patch *catalog.Patch) {
	c.policyWithoutTarget = patch.Values.RedrivePolicy
	patch.Values.RedrivePolicy = catalog.MissingTarget
}

func (c *caller) missingTargetError() error {
	return invalidParameter(c.policyWithoutTarget, "RedrivePolicy", "Dead letter target does not exist.")
}

// explainRejection converts the catalog's rejection of a queue's attributes to an API error.
func (s *Server) explainRejection(ctx context.Context, c *caller, account, name string, err error) error {
	if errors.Is(err, metadata.ErrMissingTarget) {
		return c.missingTargetError()
	}
	conflict, ok := errors.AsType[*metadata.QueueExistsError](err)
	if !ok || conflict.Attribute != "RedrivePolicy" || c.policyWithoutTarget == "" {
		return withAPIAttributeName(err)
	}
	// The existing queue may have the requested policy, if its dead-letter queue was deleted. That is no conflict.
	existing, lookupErr := s.catalog.GetQueue(ctx, account, name)
	if lookupErr != nil || catalog.SamePolicy(existing.Attributes.RedrivePolicy, c.policyWithoutTarget) {
		return c.missingTargetError()
	}
	return withAPIAttributeName(err)
}
