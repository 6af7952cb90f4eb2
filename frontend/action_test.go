package frontend

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"chasqui/frontend/consequence"
)

func TestEveryActionIsClassified(t *testing.T) {
	for name := range newWorld(t).withServices(t).services.operations {
		assert.True(t, consequence.Classifies(name), "%s needs a row in frontend/consequence/actions.go", name)
	}
}
