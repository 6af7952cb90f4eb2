// Package search finds the shortest story that breaks a consumer. It decides which surprises of package exam the tests
// meet next, and a function that it is given runs them. So its own tests need no consumer, and take no time.
//
// Reading order: shorten.go (which surprises of a failed run mattered), tally.go (how sure that is), find.go (the
// search after a run that has passed), draw.go (the surprises of its next run), tried.go (what a later search must
// know).
package search
