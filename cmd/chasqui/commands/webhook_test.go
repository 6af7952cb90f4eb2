//go:build unix

package commands_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
)

// TestWebhooks posts to the addresses that commands print.
func TestWebhooks(t *testing.T) {
	drill.Run(t, "", func(d *drill.Drill) {
		d.StartDev("")
		d.Setenv("CHASQUI_ENDPOINT", drill.Endpoint)
		run := func(command string) string { return strings.TrimSpace(d.Transcript(command)) }
		post := func(address, body string) int {
			answer, err := d.Browser().Post(address, "text/plain", strings.NewReader(body))
			require.NoError(d, err)
			require.NoError(d, answer.Body.Close())
			return answer.StatusCode
		}
		run("queue create orders")
		first := run("queue webhook orders")
		second := run("queue webhook orders --format s3 --headers Date")
		require.Equal(d, http.StatusOK, post(first, "a"), "the sender is not changed yet")
		run("queue webhook orders --end-earlier")
		require.Equal(d, http.StatusForbidden, post(first, "b"))
		require.Equal(d, http.StatusOK, post(second, "c"))
		require.Regexp(d, `ChasquiWebhookFormat +s3\nChasquiWebhookHeaders +Date\n`, run("queue show orders"))
		require.Regexp(d, `  a\n.*  c$`, run("msg receive orders -n 10 --delete"))

		const stays = "the headers are set, and the URL is unchanged"
		for _, flags := range []string{"--headers A", "--headers A", "--format s3 --headers B", "--headers="} {
			require.Equal(d, stays, run("queue webhook orders "+flags))
		}
		require.NotContains(d, run("queue show orders"), "ChasquiWebhookHeaders")
		require.Equal(d, http.StatusOK, post(second, "still"))
		require.Regexp(d, `  still$`, run("msg receive orders --delete"))
		run("queue create fresh")
		require.Equal(d, http.StatusOK, post(run("queue webhook fresh --headers A"), "a"), "the first call makes a secret")

		address := drill.Endpoint + "/webhook/000000000000/orders"
		require.Regexp(d, "^"+address+"\nwhsec_.{44}$", run("queue webhook orders --format standard"))
		require.Equal(d, address, run("queue webhook orders --headers A"))
		require.Equal(d, address, run("queue webhook orders --format stripe"), "Stripe makes the secret")
		require.Equal(d, address, run("queue webhook orders --secret 0123456789abcdef"))

		run("topic create news")
		run("topic subscribe news orders --raw")
		ofTopic := run("topic webhook news --headers A")
		require.Equal(d, stays, run("topic webhook news --headers B"))
		require.Equal(d, stays, run("topic webhook news --headers C"))
		require.Equal(d, http.StatusOK, post(ofTopic, "d"))
		require.Regexp(d, `  d$`, run("msg receive orders --delete"))

		// A refused command changes nothing. A new secret would end the earlier of the two that are valid.
		for kind, name := range map[string]string{"queue": "fresh", "topic": "news"} {
			command := kind + " webhook " + name
			earlier := run(command)
			run(command)
			for _, flags := range []string{
				"--format standard --headers Changed --secret x", "--format standard --headers a_b", "--headers a_b --end-earlier",
			} {
				require.Contains(d, run(command+" "+flags), "error: ")
				require.Equal(d, http.StatusOK, post(earlier, "e"), "%s %s", command, flags)
				require.NotContains(d, run(kind+" show "+name), "Changed")
			}
		}
	})
}
