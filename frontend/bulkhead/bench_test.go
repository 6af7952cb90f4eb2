package bulkhead

import (
	"context"
	"testing"
	"time"

	"chasqui/backend"
	"chasqui/backend/queue"
	"chasqui/node/nodetest"
)

// instant answers at once, so that only the way through the slot's permits and breaker is measured.
type instant struct{ *fakeSlots }

func (instant) Do(context.Context, backend.Call, uint16, *queue.Command) (*queue.Result, error) {
	return nil, nil
}

func BenchmarkDo(b *testing.B) {
	s := NewSlots(nodetest.RealHost(b), instant{}, &fakeSlots{})
	ctx, cancel := context.WithTimeout(context.Background(), callTimeout-time.Second)
	defer cancel()
	command := &queue.Command{}
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := s.Do(ctx, backend.Call{}, 1, command); err != nil {
				b.Error(err)
			}
		}
	})
}
