// Package releases has only tests. They check that the recorded data of every release opens, and that the commands,
// flags and output of the last release are still there. docs/releasing.md says how to record a release in testdata.
package releases
