package cli

import (
	"fmt"
	"strings"
)

// Count returns a number with its noun, such as "1 queue" or "2 queues".
func Count[N ~int | ~int32 | ~int64 | ~uint16 | ~uint32 | ~uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}

// namedMax is the most names that a sentence lists.
const namedMax = 10

// List joins the first of some names for a sentence, and counts the others.
func List(names []string) string {
	if more := len(names) - namedMax; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:namedMax], ", "), more)
	}
	return strings.Join(names, ", ")
}
