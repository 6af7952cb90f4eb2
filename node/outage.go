package node

import "time"

// OutageLogDelay is how long a dependency must fail before an Outage logs it. It is longer than the start of a cluster,
// and longer than a failover.
const OutageLogDelay = 5 * time.Second

// Outage tracks whether a dependency of a host is available, and logs when that changes. The zero value is ready to
// use. It is not safe for concurrent use.
type Outage struct {
	since time.Time // of the first failure in a row; zero if the last attempt succeeded
	told  bool
}

// Record records the outcome of an attempt. It logs broken once attempts have failed for OutageLogDelay, and mended at
// the next success. It reports whether an outage is currently logged.
func (o *Outage) Record(host Host, err error, broken, mended string, attributes ...any) (told bool) {
	now := host.Clock.Now()
	switch {
	case err == nil && o.told:
		host.Log.Info(mended, attributes...)
		*o = Outage{}
	case err == nil:
		*o = Outage{}
	case o.since.IsZero():
		o.since = now
	case !o.told && now.Sub(o.since) >= OutageLogDelay:
		o.told = true
		host.Log.Warn(broken, append(attributes, "error", err)...)
	}
	return o.told
}
