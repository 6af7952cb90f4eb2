// Package report explains a simulated run to a person, as text and as a timeline.
//
// [Write] leaves a directory with five files: story.md tells what happened in at most 25 lines of plain English,
// timeline.html draws it (one file that needs nothing else: open it in a browser), history.jsonl and config.json are
// what was recorded and what was run, and replay.sh runs it again. [Story] writes the story alone, for a terminal.
//
// Everything is derived from a [outcome.Result] and nothing else. The same Result gives the same bytes, except for
// porcupine.html. The run's real duration is omitted, because it differs between otherwise equal runs.
//
// Reading order: facts.go puts a Result's lines in order for a reader; lives.go (when each process ran), reigns.go
// (which host was leader or held the virtual IP, and which hosts may still have believed that they did), spans.go (what
// was broken from when to when, and which hosts could not reach which), messages.go (which operations are about the
// same message) and breaches.go (which rules were violated, and by which operations) each answer one question from
// them. story.go and telling.go turn the answers into sentences, rules.go has the rules in plain words. steps.go tells
// the story to a reader who sees such a run for the first time, with the words of scenario.FaultStory. pictures.go
// shows these steps for the lessons, says.go adds their captions, and rows.go and raftrows.go the state of queues,
// shards, clocks and Raft logs. quantities.go has the numbers that a lesson may quote. live.go describes a run that is
// still in progress.
//
// figures.go measures the times before, during and after the faults, table.go prints that, and plot.go draws it.
// beyond.go says whether the faults are more than the product guarantees to survive.
//
// page.go turns all of it into data for the page, whose styles and scripts are in the directory page: model.js (the
// data), view.js (the layout), draw.js (the frame), hosts.js and operations.js (the lanes), overview.js (a miniature of
// the whole run), story.js (the steps and their player), panel.js (the text beside the timeline), main.js (pointer and
// keys), in that order. What the page shares with the web console and the lessons is in package
// frontend/services/console/page.
package report
