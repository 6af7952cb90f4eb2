package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"chasqui/node/localcluster"
)

// The entry point of the -compat image. It runs before any host exists, so it uses the operating system directly.

// imageUser is the user and the group of the default image.
const imageUser = 65532

// Entrypoint replaces this process by the command that the arguments of a container stand for.
func Entrypoint(args []string) error {
	command := containerCommand(args)
	if command[0] == "chasqui" && os.Getuid() == 0 {
		if err := leaveRoot(os.Getenv("CHASQUI_DATA"), configurationFiles(args)); err != nil {
			return err
		}
	}
	if command[0] == "chasqui" {
		if err := os.Setenv("container", "oci"); err != nil { // so that JoinServerUser keeps this choice of the user
			return err
		}
	}
	path, err := exec.LookPath(command[0])
	if err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", path, syscall.Exec(path, command, os.Environ()))
}

// compatContainer is the value of the variable "container" in the -compat image.
const compatContainer = "chasqui-compat"

// JoinServerUser changes a command that runs as root in the -compat image to the user of the server. "docker exec"
// bypasses the entry point, and the default image could not read a key or a backup that root has written.
func JoinServerUser() error {
	if os.Getenv("container") != compatContainer || os.Getuid() != 0 {
		return nil
	}
	info, err := os.Stat(filepath.Join(os.Getenv("CHASQUI_DATA"), localcluster.FileName)) // each start writes it anew
	if err != nil {
		return nil // no server has run
	}
	owner := info.Sys().(*syscall.Stat_t)
	return becomeIf(int(owner.Uid), int(owner.Gid), func() bool { return true })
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

// leaveRoot changes to the owner of the data directory. A directory of root, such as Docker creates for a bind mount,
// first goes to the user of the default image, so that the data can move on to that image.
//
// The process stays root if the container may not change its user, or if only root can use the data or one of the
// files. ElasticMQ runs in such containers too.
func leaveRoot(data string, files []string) error {
	info, err := os.Stat(data)
	if err != nil {
		return nil // the server creates the directory, or reports why it cannot
	}
	owner := info.Sys().(*syscall.Stat_t)
	user, group := int(owner.Uid), int(owner.Gid)
	if user == 0 {
		user, group = imageUser, imageUser
	}
	files = append(files, filepath.Join(data, keyringFile))
	canRead := func() bool { return !slices.ContainsFunc(files, isUnreadable) }
	if able, err := tryAs(user, group, canRead); !able {
		return err
	}
	if owner.Uid == 0 && os.Chown(data, user, group) != nil {
		return nil
	}
	return becomeIf(user, group, func() bool { return unix.Access(data, unix.W_OK) == nil })
}

// becomeIf changes to a user for good, if this process can do so and a check then succeeds.
func becomeIf(user, group int, check func() bool) error {
	if able, err := tryAs(user, group, check); !able {
		return err
	}
	if err := errors.Join(syscall.Setgid(group), syscall.Setuid(user)); err != nil {
		return fmt.Errorf("change to user %d: %w", user, err)
	}
	return nil
}

// tryAs reports whether this process can become a user, and a check then succeeds. It is root again afterwards.
func tryAs(user, group int, check func() bool) (able bool, err error) {
	if syscall.Setgroups(nil) != nil || syscall.Setresgid(group, group, 0) != nil {
		return false, nil
	}
	able = syscall.Setresuid(user, user, 0) == nil && check()
	if err := errors.Join(syscall.Setresuid(0, 0, 0), syscall.Setresgid(0, 0, 0)); err != nil {
		return false, fmt.Errorf("change back from user %d: %w", user, err)
	}
	return able, nil
}

func isUnreadable(path string) bool { return errors.Is(unix.Access(path, unix.R_OK), fs.ErrPermission) }
