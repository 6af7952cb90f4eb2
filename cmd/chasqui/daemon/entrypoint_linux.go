package daemon

import (
	"os"
	"path/filepath"
	"strings"

	"chasqui/node/localcluster"
	"chasqui/node/real/entrypoint"
)

// The entry point of the -compat image.

// Entrypoint replaces this process by the command that the arguments of a container stand for.
func Entrypoint(args []string) error {
	command := containerCommand(args)
	if command[0] == "chasqui" && os.Getuid() == 0 {
		data := os.Getenv("CHASQUI_DATA")
		files := append(configurationFiles(args), filepath.Join(data, keyringFile))
		if err := entrypoint.LeaveRoot(data, files); err != nil {
			return err
		}
	}
	if command[0] == "chasqui" {
		if err := os.Setenv("container", "oci"); err != nil { // so that JoinServerUser keeps this choice of the user
			return err
		}
	}
	return entrypoint.Exec(command)
}

// compatContainer is the value of the variable "container" in the -compat image.
const compatContainer = "chasqui-compat"

// JoinServerUser changes a command that runs as root in the -compat image to the user of the server. "docker exec"
// bypasses the entry point, and the default image could not read a key or a backup that root has written.
func JoinServerUser() error {
	if os.Getenv("container") != compatContainer || os.Getuid() != 0 {
		return nil
	}
	// Each start of the server writes this file anew.
	return entrypoint.BecomeOwnerOf(filepath.Join(os.Getenv("CHASQUI_DATA"), localcluster.FileName))
}

// containerCommand translates the arguments that Compose files and charts give to the image:
//
//	(none), -Dconfig.file=FILE, java -D... -jar FILE    chasqui serve --alone --compat, with these options of Java
//	--auth on                                           the same, with flags of chasqui
//	status, serve --alone                               another command of chasqui
//	sh -c ...                                           another program
func containerCommand(args []string) []string {
	command := []string{"chasqui", "serve", "--alone", "--compat"}
	switch {
	case len(args) == 0 || strings.HasPrefix(args[0], "-"):
	case filepath.Base(args[0]) == "java" || strings.HasPrefix(filepath.Base(args[0]), "elasticmq"):
		args = args[1:]
	case args[0] == "chasqui" || args[0] == "sh" || filepath.IsAbs(args[0]):
		return args
	default:
		return append([]string{"chasqui"}, args...)
	}
	for i, arg := range args {
		switch {
		case arg == "" || arg == "-jar" || i > 0 && args[i-1] == "-jar":
		case strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--"):
			command = append(command, "--java-option="+arg)
		default:
			command = append(command, arg)
		}
	}
	return command
}

// configurationFiles returns the files that may have the configuration of ElasticMQ.
func configurationFiles(args []string) []string {
	return append([]string{readJavaOptions(args).configFile.Value}, elasticMQPaths...)
}
