package frontend

import (
	"bytes"
	"context"
	"errors"
	"net/http"

	"chasqui/backend/partitions"
	"chasqui/backend/queuemetrics"
	"chasqui/frontend/apierror"
	"chasqui/frontend/auth"
	"chasqui/frontend/protocol"
	"chasqui/metadata/catalog"
)

// This file serves Prometheus metrics to the owners of queues. Each account sees the series of its own queues only. The
// numbers come from the slots (the Raft groups that store the queues), so every frontend returns the same.

// queueMetricsPath is the URL path of these metrics.
const queueMetricsPath = "/metrics/queues"

// scrapesMax bounds the concurrent scrapes at one frontend, because each scrape queries all slots.
const scrapesMax = 4

// serveQueueMetrics serves one scrape. Prometheus cannot sign a request, so it sends the ID and the secret of an access
// key with HTTP Basic authentication, which is accepted only over TLS. A queue is included if the key's owner has the
// permission for GetQueueAttributes. The queue's own policy is not evaluated.
func (s *Server) serveQueueMetrics(w http.ResponseWriter, r *http.Request) {
	c := s.newCaller(r)
	c.requestID = protocol.RandomID(s.host.Random).String()
	nowMs := s.host.QueueClock().Now().UnixMilli()
	page, err := s.queueMetrics(r, &c, nowMs)
	if err == nil {
		connectionOf(r).addResponseBytes(page.Cap())
		w.Header().Set("Content-Type", queuemetrics.ContentType)
		s.write(w, page.Bytes())
		return
	}

	apiErr := requestError(nil, err)
	s.observer.auditRejection(r, &c, nil, apiErr, err)
	fault := apiErr.Fault()
	if _, ok := errors.AsType[*auth.Error](err); ok {
		w.Header().Set("WWW-Authenticate", `Basic realm="id and secret of an access key"`)
		fault.Status = http.StatusUnauthorized
	}
	http.Error(w, fault.Message, fault.Status)
}

// queueMetrics authenticates a scrape and renders the whole page into memory. So a client that reads slowly holds only
// that memory, and does not count against scrapesMax.
func (s *Server) queueMetrics(r *http.Request, c *caller, nowMs int64) (*bytes.Buffer, error) {
	defer s.scrapes.Add(-1)
	if s.scrapes.Add(1) > scrapesMax {
		return nil, apierror.ErrOverloaded
	}
	filter, err := queuemetrics.ParseFilter(r.URL.Query())
	if err != nil {
		return nil, invalidParameterText(err.Error())
	}
	if err := s.access.authenticateScrape(r, c); err != nil {
		return nil, err
	}
	s.observer.addKeyUse(c, scrapeAction, "", "")

	ctx, cancel := context.WithTimeout(r.Context(), s.config.RequestTimeout)
	defer cancel()
	found, err := s.partitions.AllQueues(ctx, s.records.Slots(), partitions.Selection{Account: c.account,
		Prefix: filter.Prefix})
	if err != nil {
		return nil, err // a partial page would look as if the other queues had been deleted
	}
	// activity has the recent work of each queue's consumers, by queue ID.
	activity, err := s.partitions.Work(ctx, s.records.Slots())
	if err != nil {
		return nil, err
	}

	rows := make([]queuemetrics.Row, 0, len(found))
	for i := range found {
		q := &found[i]
		// A Row can describe one partition, and then only the first partition's row shows the metrics of consumers. Here each
		// row covers a whole queue, so First is always set.
		row := queuemetrics.Row{
			Account: q.Account, Queue: q.Name, FIFO: q.FIFO, Stats: q.Stats, Counters: q.Counters,
			GroupsInFlight: q.GroupsInFlight, LastMs: q.LastMs, First: true, Consumers: activity[q.ID].Consumers,
			PerMessage: activity[q.ID].PerMessage(), NowMs: nowMs, Caps: q.Caps, DeadLetters: q.Outcomes.Dead,
		}
		// AllQueues also returns the queues whose account is not known yet, so check the account again.
		if q.Account == c.account && s.access.maySeeMetrics(c, q.Name) {
			rows = filter.Append(rows, row)
		}
	}
	page := new(bytes.Buffer)
	return page, queuemetrics.Write(page, rows)
}

// authenticateScrape verifies a scrape's credentials if authentication is on, and sets the caller's principal and
// account.
func (a *accessControl) authenticateScrape(r *http.Request, c *caller) error {
	if a.identities == nil {
		return nil
	}
	if !connectionOf(r).clientOrigin().TLS {
		return errMetricsNeedTLS
	}
	id, secret, _ := r.BasicAuth()
	key, err := a.identities.Key(id)
	if err != nil {
		return err
	}
	c.principal, err = key.VerifySecret(secret)
	if err != nil {
		return err
	}
	c.account = c.principal.Account()
	return nil
}

// maySeeMetrics reports whether the caller may see the series of a queue in its account. Unlike authorizeByName, it
// does not refresh the cached policies after a denial, because one page may omit thousands of queues.
func (a *accessControl) maySeeMetrics(c *caller, queue string) bool {
	return a.identities == nil ||
		a.evaluatePolicies(c, "GetQueueAttributes", &catalog.Queue{Account: c.account, Name: queue}) == nil
}
