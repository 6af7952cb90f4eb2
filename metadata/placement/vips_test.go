package placement

import (
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
)

// A balancer that is the primary of too many addresses gives one away. The balancer that holds the address stays in the
// pair, to hand it over.
func TestABalancerThatHasAnAddressStaysInItsPair(t *testing.T) {
	list := []catalog.VIP{{Primary: "b1", Secondary: "b2"}, {Primary: "b1", Secondary: "b2"},
		{Primary: "b2", Secondary: "b1"}}
	for holder, stays := range map[string]string{"b1": "b1", "b2": "b2", "b3": "b1", "": "b1"} {
		spread := SpreadVIPs(list, func(*catalog.VIP) ([]string, string) { return []string{"b1", "b2", "b3"}, holder })
		require.Equal(t, []catalog.VIP{{Primary: "b3", Secondary: stays}, list[1], list[2]}, spread, "%q has it", holder)
	}
}
