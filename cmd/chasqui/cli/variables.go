package cli

import (
	"os"
	"strings"
)

// VariablePrefix begins the name of every environment variable that stands for a flag.
const VariablePrefix = "CHASQUI_"

// NoSettings returns variables that hide this process's settings from a child, which gets all its settings on the
// command line. The two cannot have the same --admin, for example.
func NoSettings() (variables []string) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, VariablePrefix) {
			variables = append(variables, name+"=")
		}
	}
	return variables
}
