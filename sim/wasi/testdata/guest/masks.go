package main

import "fmt"

// masks branches on masked values that are compared with zero, in each direction.
func masks() {
	for _, x := range []int64{0, 1, 2, -1, -1 << 63} {
		mask := int64(-1<<63 | 1)
		fmt.Println(x, compareMasked(x, &mask), compareMasked(uint64(x), new(uint64(mask))))
	}
}

//go:noinline
func compareMasked[T int64 | uint64](x T, mask *T) (holds []string) {
	if x&*mask > 0 {
		holds = append(holds, ">")
	}
	if x&*mask < 0 {
		holds = append(holds, "<")
	}
	if x&*mask >= 0 {
		holds = append(holds, ">=")
	}
	if x&*mask <= 0 {
		holds = append(holds, "<=")
	}
	return holds
}
