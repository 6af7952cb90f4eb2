// Package bugs holds mistakes that are planted in the product on purpose: each a change of a few lines that a tired
// programmer could have made. The simulator is believed because it finds them, each by the rule that is meant to find
// it.
//
// Each bug is a file in the folder patches: a header in plain words, then a unified diff. [All] returns the bugs, and
// "sim bugs --list" prints them. This is visibility-lost-on-restore.patch:
//
//	On a host that came back from a snapshot, messages in flight are visible again at once. Two consumers work on
//	the same message.
//
//	Needs one of: restarts, wipe
//	Rule: hold-overlap
//	Also: fifo-hold-overlap, equal-state
//
//	--- a/backend/queue/snapshot_restore.go
//	+++ b/backend/queue/snapshot_restore.go
//	@@ -211,2 +211,5 @@ func (l *restoring) readMessage(r *rpc.Reader, moved bool) {
//	 	default:
//	+		if m.receives > 0 {
//	+			m.visibleAtMs = m.lastReceiveMs
//	+		}
//	 		p.add(&m)
//
// The first paragraph of the header becomes [Bug.Description]. The last one holds the other fields of [Bug]. Paragraphs
// between them are for readers of the file. Only the field Rule is required. It is "none" for an aid, which is no bug
// but makes bugs easier to meet. A bug that the simulator seldom meets has a Test instead, which finds it.
//
// A hunt passes over the seeds in which a bug cannot show. "Needs one of" names kinds of faults, and "Needs all of"
// names features, such as backups or webhook. A hunt runs large seeds, unless "Seeds" is small or storm.
//
// The nightly run hunts the bugs that are due on its day ([Bug.DueOn]). Most of them share one program ([SharedOn]).
// "sim bugs --day N" runs that hunt, and "sim replay DIR --bug NAME@nightly" replays one of its runs.
//
// # Groups
//
// "Group: undone" marks the bugs that undo a real fix of a loss, a repeat, a wrong order or a stop. They measure
// whether drawn seeds would have found such faults first:
//
//	bin/sim bugs --group undone --list   # the bugs, each with the rule that should find it
//	bin/sim bugs --group undone          # hunt each for ten minutes of processor time
//
// Such a bug has a Test. It also has a Rule, unless no drawn seed can meet it. Then it counts as not found. With
// --every-seed the hunt passes over no seed. A hunt ends a run as soon as a rule of the bug is broken, and leaves out
// the restoration and the sleeps unless their rules are among those of the bug.
//
// "Group: services" marks invented bugs in the services, in backups and in retention. They have a Rule and no Test.
//
// "Group: backlogs" marks bugs in the limits of memory, in caps, and in the references to bodies on the disk.
//
// "Group: moments" marks bugs that need a second occurrence, or a feature in a particular state.
//
// "Group: layouts" marks bugs about zones, the tiebreaker, the growth of one machine, and which copies count.
//
// "Group: schedule" marks bugs in the turns and the rotation of scheduled backups.
//
// "Group: replays" marks bugs in the deleted messages that a queue keeps.
//
// "Group: model" marks one or two bugs for each feature in porcupine's model: dead letters, redrives, retry delays,
// pauses, at most once and exactly once. Porcupine must catch each of them without the other checkers:
//
//	bin/sim bugs --group model --porcupine
//
// One program has all bugs of a group, each behind a switch ([BuildSwitched]), because a build costs as much as several
// seeds. So their patches may change only imports and the bodies of functions. A seed counts only if it passes the
// rule with all switches off. "sim replay DIR --bug undone" replays such a control run of the group undone.
//
// # How to add a bug
//
//  1. Make the mistake in the product's source.
//  2. Run git diff -U1 > sim/bugs/patches/NAME.patch, then git restore the source.
//  3. Write the header above the diff.
//  4. Run go test -short -tags lint ./sim/bugs ./sim/report, which says what is wrong with the patch.
//  5. Run make bugs BUGS=NAME to see whether the simulator finds the bug.
//
// # How to repair a patch
//
// A hunk fits if its old lines (those with a space or a minus) are in the file exactly once. The numbers behind @@ are
// not read, so lines may move within their file. If a file moves, only its path in the patches changes:
//
//	sed -i 's,/old/folder/,/new/folder/,' sim/bugs/patches/*.patch
//
// If you change a line that a patch quotes, change it in the patch too. Lines of context that are not needed to find
// the place can be left out.
//
// "make test" fails if a patch no longer fits, or names a test or a rule that does not exist. The gate also fails if a
// patch fits but no longer compiles, for example because one of its new lines uses a name that has changed.
//
// # How bugs are planted
//
// [Build] changes copies of the files, and gives them to the compiler with go build's -overlay. The product's own files
// stay as they are. Patches can also change hashicorp/raft: the paths of its files begin with
// github.com/hashicorp/raft/. With the field Compiles, a patch adds files of tests to the program.
//
// The package applies the patches itself, in some thirty lines. To call git apply would need git and a copy of the
// source, and git takes the nearest place if a hunk fits in several. The patches are embedded in the program, so that
// the simulator can plant them in any copy of the source.
package bugs
