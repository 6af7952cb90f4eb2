//go:build wasip1

package cli

// DataDirectoryAround returns "": a simulated machine has one disk, on which every directory seems to have an owner.
func DataDirectoryAround(*Global, string) string { return "" }
