package push

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/metadata"
)

// TestSignatures has the example of the Standard Webhooks specification and its libraries.
func TestSignatures(t *testing.T) {
	const secret, id, body = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw", "msg_p5jXN8AQM9LWM0D4loKWxJek",
		`{"test": 2432232314}`
	const signature = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	secrets, err := ParseSecrets(secret)
	require.NoError(t, err)
	at := time.Unix(1614265330, 0)
	require.Equal(t, map[string]string{"webhook-id": id, "webhook-timestamp": "1614265330",
		"webhook-signature": signature}, secrets.Sign(id, at, []byte(body)))

	// While one secret replaces another, the receiver may know either.
	secrets, err = ParseSecrets("whsec_" + strings.Repeat("AAAA", 8) + " " + secret)
	require.NoError(t, err)
	both := strings.Fields(secrets.Sign(id, at, []byte(body))["webhook-signature"])
	require.Len(t, both, 2)
	require.Equal(t, signature, both[1])

	for _, wrong := range []string{"secret", "whsec_", "whsec_AAAA", "whsec_" + strings.Repeat("AAAA", 22),
		"whsec_!" + strings.Repeat("AAAA", 8), strings.Repeat(secret+" ", 3)} {
		_, err := ParseSecrets(wrong)
		require.Equal(t, errSecret, err)
	}
}

func TestBackoff(t *testing.T) {
	require.Equal(t, time.Second, backoff(1, 0))
	require.Equal(t, 4*time.Second, backoff(2, 1))
	require.Equal(t, 4*time.Second, backoff(3, 0))
	require.Equal(t, 15*time.Minute, backoff(10, 1))
	require.Equal(t, 15*time.Minute, backoff(1000, 1))
}

func TestPace(t *testing.T) {
	now := time.Unix(0, 0)
	var p pace
	request := func(o ServerState) {
		p.begin(now)
		p.end(now, o, 4)
	}
	free := func() int {
		n, _ := p.free(now, 4, false)
		return n
	}
	require.False(t, p.proven())
	require.Equal(t, 1, free())
	for _, want := range []int{1, 2, 3, 4, 4} {
		request(ServerOK)
		require.Equal(t, want, free())
	}
	p.begin(now)
	require.Equal(t, 3, free())
	p.end(now, ServerOverloaded, 4)
	require.Equal(t, 2, free())
	for range failuresMax - 1 {
		require.Equal(t, 2, free())
		request(ServerFailed)
	}
	n, wait := p.free(now, 4, false)
	require.Equal(t, []any{0, probeInterval}, []any{n, wait})
	n, wait = p.free(now, 4, true)
	require.Equal(t, []any{0, searchInterval}, []any{n, wait}, "the messages may be at fault")
	now = now.Add(probeInterval)
	require.Equal(t, 1, free())
	p.begin(now)
	n, wait = p.free(now.Add(probeInterval), 4, false)
	require.Equal(t, []any{0, time.Duration(0)}, []any{n, wait}, "one at a time")
	p.end(now, ServerOK, 4)
	require.Equal(t, 1, free(), "the server may still be weak")
}

func TestQueuesAreSharedByTheFrontends(t *testing.T) {
	chosen := func(all []string, key metadata.QueueKey) string {
		var takers []string
		for i, id := range all {
			if _, falls := (&roster{self: id}).claim(slices.Concat(all[:i], all[i+1:]), dutyKey{QueueKey: key}); falls {
				takers = append(takers, id)
			}
		}
		require.Len(t, takers, 1)
		return takers[0]
	}
	all, count := []string{"frontend-1", "frontend-2", "frontend-3"}, map[string]int{}
	for i := range 300 {
		key := metadata.QueueKey{Account: "000000000000", Name: fmt.Sprintf("q%d", i)}
		of := chosen(all, key)
		count[of]++
		slices.Reverse(all)
		require.Equal(t, of, chosen(all, key), "the order does not matter")
		if of != "frontend-2" {
			require.Equal(t, of, chosen([]string{"frontend-1", "frontend-3"}, key), "only the queues of the lost one move")
		}
	}
	for id, n := range count {
		require.Greater(t, n, 70, id)
	}
}

func TestMemoryIsShared(t *testing.T) {
	m := newMemory(memoryMax)
	const each = 1 << 20
	of := func(account string, queue int) holder {
		return holder{QueueKey: metadata.QueueKey{Account: account, Name: fmt.Sprint(queue)}}
	}
	var taken []int
	for m.accounts["a"] < memoryMax/2 {
		taken = append(taken, m.take(t.Context(), of("a", len(taken)), each, 100))
	}
	require.Equal(t, append([]int{24, 12, 6, 3, 2}, slices.Repeat([]int{1}, 17)...), taken, "each queue leaves room")
	require.False(t, m.fits(of("a", 99), each), "an account has half of it")
	require.Equal(t, 10, m.take(t.Context(), of("b", 0), each, 10))
	more := make(chan int)
	go func() { more <- m.take(t.Context(), of("a", 99), each, 10) }()
	m.give(of("a", 0), 3*each)
	require.Equal(t, 1, <-more)
}
