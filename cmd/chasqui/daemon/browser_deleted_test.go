//go:build unix

package daemon_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"chasqui/cmd/chasqui/drill"
	"chasqui/node/nodetest/browsertest"
)

func TestTheConsoleReplaysDeletedMessages(t *testing.T) {
	const length = 2500
	v := &visitor{T: t, tab: browsertest.Start(t), downloads: t.TempDir()}
	dev := drill.DevOf(t, "--slots=2", "--auth=on", "--admin="+drill.FreeAddress(t))
	system := drill.StartSystem(t, dev.Listen, dev.RunUntil)
	defer system.Stop()
	drill.MustRun(t, "queue create orders", "queue create payments.fifo -a ChasquiKeepDeleted=1h "+drill.ByContent)
	v.enter(strings.TrimSpace(drill.MustRun(t, "console")))
	v.do("settle()")

	const page = "queues/" + drill.Account + "/orders"
	v.use("queues/orders", "Change Settings", "keep: '3d'", "Saved")
	sendAll(t, system, "orders", length, func(i int) string { return fmt.Sprintf(`{"order":%d,"note":"<b>"}`, i) })
	v.use("queues/orders", "Purge…", "confirm: 'orders'", "orders is empty")

	require.Contains(t, v.do("findDeleted(%q, {deletedUntil: '2020-01-01T00:00'})", page), "No deleted message matches")
	require.Contains(t, v.do("findDeleted(%q, {deletedBy: 'billing'})", page), "No deleted message matches")
	said := v.do("findDeleted(%q, {deletedText: 'order=1711', deletedSince: '2020-01-01T00:00'})", page)
	require.Regexp(t, `(?s)1 message, deleted from .*\{"order":1711,"note":"<b>"\}.*by a purge`, said)
	require.Regexp(t, "^1 message replayed", v.do("press('Replay…').then(() => submit({}))"))
	v.shows("msg receive orders --delete", `"order":1711`)

	said = v.do("findDeleted(%q, {})", page)
	require.Regexp(t, `2,499 messages, deleted from .* leaves out 1 message that had been replayed before`, said)
	require.Regexp(t, "^2,499 messages replayed", v.do("press('Replay…').then(() => submit({rate: 2000}))"))
	v.shows("queue show orders", `ApproximateNumberOfMessages +2499\n`)

	v.do("openDialog(%q, 'Change Settings')", page)
	require.Regexp(t, "^Not done yet: this would permanently erase", v.do("submit({keep: '0'}, true)"))
	require.Regexp(t, "^Saved", v.do("submit({confirm: 'orders'})"))

	drill.MustRun(t, "msg send payments.fifo --group a first second third")
	for _, body := range []string{"third", "first", "second"} {
		id := strings.Fields(strings.Split(drill.MustRun(t, "msg peek payments.fifo --grep "+body), "\n")[1])[0]
		drill.MustRun(t, "msg remove payments.fifo "+id)
	}
	v.do("findDeleted(%q, {})", "queues/"+drill.Account+"/payments.fifo")
	require.Regexp(t, "^3 messages replayed", v.do("press('Replay…').then(() => submit({}))"))
	v.shows("msg peek payments.fifo", `(?s)first.*second.*third`)
}
