package catalog

// A tool that creates a missing dead-letter queue first sends its request for the source queue. If the only objection
// is the missing queue, it creates that queue and sends the request again. A request with any other mistake thus leaves
// no dead-letter queue behind. For that, the missing queue must be the last reason for a rejection.

// MissingTarget replaces a RedrivePolicy whose dead-letter queue does not exist. The catalog rejects such a command
// after all its other checks. No real policy has this value, because it is not JSON.
const MissingTarget = "missing dead-letter queue"

// checkTarget returns a rejection if the attributes have MissingTarget, or nil.
func checkTarget(a *Attributes) *Result {
	if a.RedrivePolicy != MissingTarget {
		return nil
	}
	return &Result{Code: NoSuchTarget}
}

// SamePolicy reports whether CreateQueue takes two policies in canonical form for the same.
func SamePolicy(a, b string) bool { return withoutRegions(a) == withoutRegions(b) }
