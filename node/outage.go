package node

import "time"

// OutageLogDelay is how long something must have failed before an Outage logs it. Hosts that are started together need
// less until all of them work, and so do the others when one host dies.
const OutageLogDelay = 5 * time.Second

// Outage follows whether something works that a host needs from others, and logs when that changes. The zero value is
// ready to use, by one task.
type Outage struct {
	since time.Time // of the first failure in a row; zero if the last attempt succeeded
	told  bool
}

// Record takes the outcome of an attempt. broken is what the log says when attempts have failed for OutageLogDelay, and
// mended what it says after that when one succeeds. It reports whether the log says that it is broken.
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
