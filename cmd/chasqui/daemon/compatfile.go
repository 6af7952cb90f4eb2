package daemon

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/queues"
	"chasqui/cmd/chasqui/queuefile"
)

// Where "chasqui serve --compat" finds the configuration of ElasticMQ.

// elasticMQPaths are where the images of ElasticMQ read their configuration. The official ones use the first path.
var elasticMQPaths = []string{
	"/opt/elasticmq.conf", "/etc/elasticmq/elasticmq.conf", "/opt/custom/elasticmq.conf", "/opt/config/elasticmq.conf",
}

// javaVariables have options for Java. A later variable overrides an earlier one.
var javaVariables = []string{"JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "JAVA_OPTS"}

// javaOptions is what options for Java say about ElasticMQ.
type javaOptions struct {
	configFile queuefile.Property // -Dconfig.file
	properties []queuefile.Property
	warnings   []string
}

// readJavaOptions reads the variables, and then the options of the command line.
func readJavaOptions(commandLine []string) *javaOptions {
	options := &javaOptions{}
	for _, variable := range javaVariables {
		for option := range strings.FieldsSeq(os.Getenv(variable)) {
			options.add(strings.NewReplacer(`"`, "", "'", "").Replace(option), variable)
		}
	}
	for _, option := range commandLine {
		options.add(option, "the command line")
	}
	return options
}

func (o *javaOptions) add(option, origin string) {
	definition, isProperty := strings.CutPrefix(option, "-D")
	name, value, _ := strings.Cut(definition, "=")
	property := queuefile.Property{Name: name, Value: value, Origin: origin}
	switch {
	case !isProperty:
		o.warnings = append(o.warnings, fmt.Sprintf("%s: %s has no effect: chasqui does not run on Java", origin, option))
	case name == "config.file":
		o.configFile = property
	default:
		o.properties = append(o.properties, property)
	}
}

// readElasticMQ reads the configuration of ElasticMQ, and returns its path. Without a file, the path is "" and the
// server has its defaults. A file of --queues is the configuration if its name ends in .conf.
func (m *allRoles) readElasticMQ() (server *queuefile.Server, path string, err error) {
	options := readJavaOptions(m.JavaOption)
	isElasticMQ := func(path string) bool { return strings.EqualFold(filepath.Ext(path), ".conf") }
	var text []byte
	if at := slices.IndexFunc(m.Queues.paths, isElasticMQ); at >= 0 {
		path = m.Queues.paths[at]
		m.Queues.paths = slices.Delete(m.Queues.paths, at, at+1)
		text, err = cli.ReadText(m.global, path)
		if named := options.configFile; named.Value != "" && named.Value != path {
			options.warnings = append(options.warnings, named.Origin+": -Dconfig.file has no effect: --queues overrides it")
		}
	} else {
		path, text, err = options.findFile(m.global)
	}
	if err != nil {
		return nil, "", fmt.Errorf("read the configuration of ElasticMQ in %s: %w", path, err)
	}
	if server, err = queuefile.ReadServer(path, text, options.properties, queues.Source(m.global)); err != nil {
		return nil, "", err
	}
	server.Warnings = append(options.warnings, server.Warnings...)
	return server, path, nil
}

// findFile reads the file of -Dconfig.file, or else the first of elasticMQPaths that exists. Some images of ElasticMQ
// ignore that option, so a setup can work although it names a missing file.
func (o *javaOptions) findFile(g *cli.Global) (path string, text []byte, err error) {
	named := o.configFile.Value
	candidates := elasticMQPaths
	if named != "" {
		candidates = append([]string{named}, candidates...)
	}
	for _, path := range candidates {
		text, err := cli.ReadText(g, path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if errors.Is(err, syscall.EISDIR) {
			err = errors.New("it is a directory, which Docker creates if the file to mount does not exist")
		}
		if named != "" && path != named {
			o.warnings = append(o.warnings,
				fmt.Sprintf("%s: -Dconfig.file has no effect: %s does not exist", o.configFile.Origin, named))
		}
		return path, text, err
	}
	if named != "" && named != elasticMQPaths[0] { // the images of ElasticMQ have that file, with their defaults
		return named, nil, fmt.Errorf("-Dconfig.file in %s: %w", o.configFile.Origin, fs.ErrNotExist)
	}
	return "", nil, nil
}
