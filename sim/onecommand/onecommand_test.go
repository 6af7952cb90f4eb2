package onecommand

import (
	"os"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/stretchr/testify/require"
)

type line struct {
	Status struct{} `cmd:""`
	More   struct {
		DNSRecords struct{} `cmd:"" name:"dns-records"`
	} `embed:""`
}

func TestOnlyTheNamedCommandIsKnown(t *testing.T) {
	defer func(args []string) { os.Args = args }(os.Args)
	known := func(command string) (names []string) {
		os.Args = []string{"chasqui", command}
		for _, child := range kong.Must(&line{}, Only[line]()).Model.Children {
			names = append(names, child.Name)
		}
		return names
	}
	all := []string{"status", "dns-records"}
	require.Equal(t, all, known("status"))
	t.Setenv(Variable, "1")
	require.Equal(t, all[:1], known("status"))
	require.Equal(t, all[1:], known("dns-records"))
	require.Equal(t, all, known("--help"))
}

func TestAFlagWithTheNameOfAnotherCommandStays(t *testing.T) {
	type Global struct{ Context string }
	type lineWithFlag struct {
		Global
		Status  struct{} `cmd:""`
		Context struct{} `cmd:""`
	}
	var parsed lineWithFlag
	_, err := kong.Must(&parsed, Named[lineWithFlag]("status")).Parse([]string{"status", "--context=shop"})
	require.NoError(t, err)
	require.Equal(t, "shop", parsed.Global.Context)
}

func TestOnlyTheNamedSubcommandIsKnown(t *testing.T) {
	type queueCommand struct {
		Create struct{} `cmd:""`
		Delete struct{} `cmd:""`
	}
	type nestedLine struct {
		Queue queueCommand `cmd:""`
	}
	known := func(words ...string) (names []string) {
		for _, command := range kong.Must(&nestedLine{}, Named[nestedLine](words...)).Model.Leaves(false) {
			names = append(names, command.Name)
		}
		return names
	}
	require.Equal(t, []string{"delete"}, known("queue", "delete", "create"))
	require.Equal(t, []string{"create", "delete"}, known("queue", "--help", "delete"))
}
