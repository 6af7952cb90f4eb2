//go:build wasip1

package daemon

import "chasqui/frontend"

// sendTraces does nothing: there is no collector in a simulated world.
func sendTraces(*role, *frontend.Server) error { return nil }
