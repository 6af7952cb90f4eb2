// Package exitcause tells the simulator why a server has exited, so that it need not read the message.
//
// The simulator sees only the exit code and the last line of the output. So in a simulated process, the message of an
// error has a tag with its cause, such as "[exit:removed]". In a real process, all tags are empty.
package exitcause

import (
	"regexp"
	"runtime"
)

// Cause is a reason for an exit to which the simulated operator reacts.
type Cause string

// The causes.
const (
	TooOld           Cause = "too-old"             // the data or the cluster has a level that the binary does not support
	ClockJumped      Cause = "clock-jumped"        // the clock of a single machine is too far ahead
	Removed          Cause = "removed"             // an operator has removed the host
	JoinUndecided    Cause = "join-undecided"      // no metadata host has decided in time whether the host may join
	NoManagerToken   Cause = "no-manager-token"    // the host manages a cell, but its token is for another role
	NeedsInvitation  Cause = "needs-invitation"    // the host needs a new token
	NeedsData        Cause = "needs-data"          // the host must get its data back, or copy it from the others
	KnownDamaged     Cause = "known-damaged"       // the file of the known hosts is unreadable, and may be deleted
	KeyDamaged       Cause = "key-damaged"         // the host's own key is unreadable
	FileDamaged      Cause = "file-damaged"        // a file is unreadable, and other hosts have a copy; see FileTag
	NoSpaceToBegin   Cause = "no-space-to-begin"   // the disk is too full for a new data directory
	NoSpaceToJournal Cause = "no-space-to-journal" // the disk is too full for the first segment of the journal
)

// isSimulated is true in a process of the simulator.
const isSimulated = runtime.GOOS == "wasip1"

// Tag returns the text to append to the message of an error. It must end up in the message's last line.
func (c Cause) Tag() string { return tag(isSimulated, string(c)) }

// FileTag is the Tag of FileDamaged, with the name of the file.
func FileTag(name string) string { return tag(isSimulated, string(FileDamaged)+"="+name) }

func tag(simulated bool, content string) string {
	if !simulated {
		return ""
	}
	return " [exit:" + content + "]"
}

// Causes has the causes of an exit. The value is the name of the file for FileDamaged, and otherwise "".
type Causes map[Cause]string

// Has reports whether a cause is among them.
func (c Causes) Has(cause Cause) bool {
	_, has := c[cause]
	return has
}

// Parse returns the causes in the last output of a process, and that output without its tags.
func Parse(output string) (causes Causes, rest string) {
	tags := regexp.MustCompile(` \[exit:([a-z-]+)=?([^\]]*)\]`)
	causes = Causes{}
	for _, match := range tags.FindAllStringSubmatch(output, -1) {
		causes[Cause(match[1])] = match[2]
	}
	return causes, tags.ReplaceAllString(output, "")
}
