package metadata

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/node/msgpack"
	"chasqui/node/nodetest"
	"chasqui/node/rpc"
)

// counts answers heartbeats, and counts those to each address.
type counts map[string]*atomic.Int32

func (c counts) Call(_ context.Context, address string, _ rpc.Method, _ []byte) ([]byte, error) {
	c[address].Add(1)
	return msgpack.Encode(&CellResponse{}), nil
}

// All metadata hosts are replaced at once. The heartbeats go to the new ones, and the old ones get no more.
func TestHeartbeatsFollowTheMetadataHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, heard := nodetest.RealHost(t), counts{"a": {}, "b": {}, "c": {}, "d": {}, "e": {}}
		var present atomic.Pointer[[]string]
		present.Store(&[]string{"a", "b"})
		StartCellReports(host, heard, func() []string { return *present.Load() }, func() *CellReport { return &CellReport{} },
			func(*CellResponse) {})
		time.Sleep(10*ReportInterval + ReportInterval/2)
		present.Store(&[]string{"c", "d", "e"})
		time.Sleep(ReportInterval)
		a, c := heard["a"].Load(), heard["c"].Load()
		time.Sleep(10 * ReportInterval)
		require.Equal(t, a, heard["a"].Load())
		for _, address := range []string{"c", "d", "e"} {
			require.EqualValues(t, c+10, heard[address].Load(), address)
		}
		host.Tasks.Stop()
	})
}
