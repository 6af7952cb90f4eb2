package cluster

import (
	"regexp"
	"strings"

	"chasqui/node/exitcause"
)

// The releases up to level 12 tag no errors (package exitcause). Their messages are frozen, so they can be searched.
// Delete this file when no seed runs such a release.

var level12Phrases = map[exitcause.Cause]string{
	exitcause.TooOld:           "start a newer version of chasqui",
	exitcause.Removed:          "was removed from the cluster",
	exitcause.JoinUndecided:    "no metadata host could say",
	exitcause.NoManagerToken:   "the token is not for a manager",
	exitcause.NeedsInvitation:  "chasqui host invite",
	exitcause.NeedsData:        "--rejoin",
	exitcause.KnownDamaged:     knownName + " can be deleted",
	exitcause.KeyDamaged:       "the key of this host: ",
	exitcause.NoSpaceToBegin:   "needed to begin",
	exitcause.NoSpaceToJournal: "make segment 1: disk full",
}

var level12DamagedFile = regexp.MustCompile(`(?:read keyring|If the file is damaged, copy) ([^ :]+)`)

// addLevel12Causes adds the causes that a release names in the last output of a host. That host may run the present
// version, and quote the response of a release.
func addLevel12Causes(causes exitcause.Causes, lastOutput string) {
	for cause, phrase := range level12Phrases {
		if strings.Contains(lastOutput, phrase) {
			causes[cause] = ""
		}
	}
	if match := level12DamagedFile.FindStringSubmatch(lastOutput); match != nil {
		causes[exitcause.FileDamaged] = match[1]
	}
}
