package topics

import (
	"errors"
	"slices"

	"chasqui/frontend/protocol"
)

// dryRunAttribute makes Subscribe and SetSubscriptionAttributes check a request without storing anything. Our tools use
// it before they prepare the queues of a subscription. It is an attribute and not a header, so that a service that
// does not know it rejects the request instead of executing it.
const dryRunAttribute = "ChasquiDryRun"

// errDryRun ends a dry run that has found no mistake.
var errDryRun = errors.New("dry run")

// cutDryRun returns the attributes without dryRunAttribute, and whether that is true. With any other value it stays,
// and is rejected as unknown.
func cutDryRun(attributes []protocol.Pair) (others []protocol.Pair, isDryRun bool) {
	others = slices.DeleteFunc(slices.Clone(attributes), func(a protocol.Pair) bool {
		return a.Name == dryRunAttribute && a.Value == isTrue
	})
	return others, len(others) < len(attributes)
}
