package drops

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata/catalog"
	"chasqui/node"
	"chasqui/node/health"
)

type clock struct{ node.Clock }

func (clock) Now() time.Time { return time.Now() }

func TestOnlyLastingDropsOfNearlyAllMessagesGetANotice(t *testing.T) {
	times := strings.Repeat
	// k keeps a message, d drops one, r drops the repeat of another original, v changes the settings, and "." waits 1 s.
	for name, c := range map[string]struct {
		code  health.Code
		steps string
		shown bool
	}{
		"one ID in a burst":          {health.SendsDeduplicated, "k" + times("d", 80), true},
		"few IDs":                    {health.SendsDeduplicated, times("k"+times("r.", 20), 3), true},
		"repaired":                   {health.SendsDeduplicated, times("d", 9999) + times("k", 11), false},
		"retries":                    {health.SendsDeduplicated, times("kddd.", 999), false},
		"a replay":                   {health.SendsDeduplicated, times("r", 9999), false},
		"a selective filter":         {health.TopicUnheard, "d" + times("k"+times("d.", 500), 3), false},
		"a changed filter":           {health.TopicUnheard, "dkv" + times("d.", 40), true},
		"a stranger beside a sender": {health.WebhookRefused, times("k"+times("d.", 25), 9), false},
		"long ago":                   {health.WebhookRefused, times("d", 99) + times(".", 1000), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			host := node.Host{Clock: clock{}, Problems: health.NewList(time.Now)}
			w, record, drop := New(host, "r"), &catalog.Queue{Name: "q"}, Drop{}
			for _, step := range c.steps {
				switch step {
				case 'k':
					w.Kept(c.code, record)
				case 'r':
					drop.Original[0]++
					fallthrough
				case 'd':
					w.Dropped(c.code, record, drop)
				case 'v':
					drop.Version++
				default:
					time.Sleep(time.Second)
				}
			}
			require.Equal(t, c.shown, len(host.Problems.Problems()) > 0, name)
		})
	}
}
