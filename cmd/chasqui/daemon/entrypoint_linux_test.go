package daemon

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheImageTakesTheArgumentsOfElasticMQ(t *testing.T) {
	const serve = "chasqui serve --alone --compat"
	for args, want := range map[string]string{
		"":                              serve,
		"-Dconfig.file=/a.conf":         serve + " --java-option=-Dconfig.file=/a.conf",
		"/usr/bin/java -Xmx1g -jar a.j": serve + " --java-option=-Xmx1g",
		"--auth on":                     serve + " --auth on",
		"serve --alone":                 "chasqui serve --alone",
		"chasqui status":                "chasqui status",
		"sh -c true":                    "sh -c true",
	} {
		require.Equal(t, want, strings.Join(containerCommand(strings.Fields(args)), " "), args)
	}
}
