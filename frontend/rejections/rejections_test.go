package rejections

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/health"
	"chasqui/node/nodetest"
)

func TestRefusedClientsHaveLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := nodetest.RealHost(t)
		r, queue := New(host), 0
		for range 2*noticeAfter/time.Second + streaksPerClientMax + 1 {
			for i := range trackedClientsMax + 1 {
				queue++ // no request comes twice
				r.NoteRejection(Client{User: fmt.Sprint(i)}, Request{"SendMessage", fmt.Sprint(queue)},
					Rejection{Code: health.ClientRefused, Client: fmt.Sprint(i)})
			}
			time.Sleep(time.Second)
		}
		require.Len(t, host.Problems.Problems(), noticeSubjectsMax+1)
		isShared := func(p health.Problem) bool { return p.Subject == overflowSubject }
		require.True(t, slices.ContainsFunc(host.Problems.Problems(), isShared))
		require.Len(t, r.streaks, trackedClientsMax)
		require.Len(t, r.streaks[Client{User: "0"}], streaksPerClientMax+1)
		time.Sleep(streakRetention)
		r.NoteSuccess(Client{}, Request{})
		require.True(t, r.IsEmpty())
	})
}
