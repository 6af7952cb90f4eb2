package protocol

import "strings"

// A frontend of level 12 sends no OutcomeHeader, and states the outcome only in the message of an error. Delete this
// file when level 12 is no longer supported. Until then, the messages of package apierror must keep these phrases,
// because the commands and frontends of level 12 look for them.

func level12Outcome(message string) Outcome {
	switch {
	case strings.Contains(message, "not carried out"):
		return OutcomeNotCarriedOut
	case strings.Contains(message, "it may or may not have taken effect"):
		return OutcomeUnknown
	}
	return OutcomeUnstated
}
