//go:build unix

package app_test

import (
	"testing"

	"chasqui/cmd/chasqui/drill"
)

func TestMain(m *testing.M) { drill.Main(m) }
