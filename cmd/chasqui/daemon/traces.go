//go:build !wasip1

package daemon

import (
	"cmp"
	"context"
	"os"
	"time"

	"chasqui/frontend"
	"chasqui/frontend/tracing/otlp"
)

// lastSpansTimeout bounds how long a frontend that stops tries to send its last spans.
const lastSpansTimeout = 2 * time.Second

// sendTraces makes a frontend send traces if the usual variables of OpenTelemetry name a collector.
func sendTraces(p *role, server *frontend.Server) error {
	if cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT"), os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")) == "" {
		return nil
	}
	tracer, err := otlp.New(p.host.Tasks.Context(), p.host)
	if err != nil {
		return err
	}
	p.atStop(func() {
		p.close("traces", func() error {
			ctx, cancel := context.WithTimeout(context.Background(), lastSpansTimeout)
			defer cancel()
			return tracer.Close(ctx)
		})
	})
	server.SetTracer(tracer)
	return nil
}
