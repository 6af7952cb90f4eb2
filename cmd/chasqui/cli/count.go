package cli

import "fmt"

// Count returns a number with its noun, such as "1 queue" or "2 queues".
func Count[N ~int | ~int32 | ~int64 | ~uint16 | ~uint32 | ~uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
