//go:build unix

package export_test

import (
	"testing"

	"chasqui/cmd/chasqui/drill"
)

func TestMain(m *testing.M) { drill.Main(m) }
