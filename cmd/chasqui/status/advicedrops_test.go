//go:build unix

package status_test

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// The drills of findings about dropped messages; see drills.

// slowly does a step often enough, and for long enough, to cause a notice.
func slowly(step func()) {
	for range 12 {
		step()
		time.Sleep(4 * time.Second)
	}
}

func oneDeduplicationID(create, send string) func(*drill.Drill) {
	return func(d *drill.Drill) {
		d.Dev("")
		d.Run(create + " q.fifo")
		slowly(func() { d.Run(send + " q.fifo m --group g --dedup-id same") })
		d.Appears()
		d.Says("11 of the last 11 messages .* its own MessageDeduplicationId")
		require.Regexp(d, "^Messages are being dropped", d.Run("status"))
		for i := range 2 {
			d.Run(fmt.Sprint(send, " q.fifo m --group g --dedup-id ", i))
		}
		d.Ends()
	}
}

func topicUnheard(d *drill.Drill) {
	d.Dev("")
	d.Run("topic create t")
	d.Run("queue create q")
	slowly(func() { d.Run("topic publish t m") })
	d.Appears()
	d.Says("no confirmed subscription")
	d.Run(`topic subscribe t q --filter '{"kind":["a"]}'`)
	d.Run("topic publish t m")
	d.Appears()
	d.Says("do not match any subscription's filter")
	require.Contains(d, d.Follow("topic show", "t"), "kind")
	d.Run("topic publish t m --attribute kind=a")
	d.Ends()
}

func webhookRefused(d *drill.Drill) {
	d.Dev("")
	d.Run("queue create q")
	post := func(printed, suffix string, want int) {
		address := regexp.MustCompile(`http://\S+`).FindString(printed) + suffix
		response, err := d.Browser().Post(address, "text/plain", strings.NewReader("paid"))
		require.NoError(d, err)
		require.NoError(d, response.Body.Close())
		require.Equal(d, want, response.StatusCode)
	}
	printed := d.Run("queue webhook q")
	slowly(func() { post(printed, "x", http.StatusForbidden) })
	d.Appears()
	d.Says("the secret is wrong")
	post(d.Follow("queue webhook", "q"), "", http.StatusOK)
	d.Ends()
}
