package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"chasqui/node"
	"chasqui/node/identity"
)

// LocalContext is the name of the context that the first server on a machine writes, and of the current context until
// the user chooses another.
const LocalContext = "local"

const (
	// currentFile has the name of the current context.
	currentFile = "current"
	lockFile    = ".lock"
	contextEnd  = ".json"
	// contextBytesMax bounds each of the files.
	contextBytesMax = 64 << 10
)

// contextName is what a context can be called. Its file has the same name.
var contextName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$`)

// Context says where a service is and with which key it can be used, so that commands need not be told each time.
type Context struct {
	// Endpoint is the URL of the SQS API. Region is the region to sign for.
	Endpoint string `json:"endpoint,omitempty"`
	Region   string `json:"region,omitempty"`
	// Shortcut is an address at which commands on this machine reach Endpoint without DNS or a load balancer, or "".
	Shortcut string `json:"shortcut,omitempty"`
	// ServiceURL leads to all hosts, and so is a better endpoint for applications than Endpoint. It may be "".
	ServiceURL string `json:"service_url,omitempty"`
	// KeyFile has the access key, in the form of "chasqui key create --file". It is empty for a service that takes any.
	KeyFile string `json:"key_file,omitempty"`
	// CAFile has certificates that the endpoint may show besides those that the system trusts.
	CAFile string `json:"ca_file,omitempty"`
	// Admin is the address at which a cluster on this machine shows itself to those who run it.
	Admin string `json:"admin,omitempty"`
	// Data is the data folder of a cluster on this machine. Metadata are the metadata hosts of another cluster.
	Data     string    `json:"data,omitempty"`
	Metadata []Address `json:"metadata,omitempty"`
	KeyFlags           // for operators who reach another cluster's hosts
}

// Contexts are the contexts of one user: a folder with a file for each.
type Contexts struct{ disk node.Disk }

// OpenContexts returns the user's contexts. With create it makes their folder. If there is none, or no place for one,
// the error is fs.ErrNotExist.
func (g *Global) OpenContexts(create bool) (*Contexts, error) {
	folder := g.Contexts
	if folder == "" {
		base, err := os.UserConfigDir()
		if err != nil {
			return nil, fmt.Errorf("%w: %w: specify a directory for contexts with --contexts", fs.ErrNotExist, err)
		}
		folder = filepath.Join(base, "chasqui", "contexts")
	}
	if create {
		host, err := OpenHost(g, "console", folder)
		return &Contexts{host.Disk}, err
	}
	disk, err := OpenFolder(g, folder)
	return &Contexts{disk}, err
}

// FindContext returns the context that --context names, or else the current one. It is empty if there is no current
// one.
func (g *Global) FindContext() (*Context, error) {
	contexts, err := g.OpenContexts(false)
	var found *Context
	if err == nil {
		found, err = contexts.Load(cmp.Or(g.Context, contexts.Current()))
	}
	if errors.Is(err, fs.ErrNotExist) {
		if g.Context != "" {
			return nil, NotFound("there is no context %s: chasqui context ls lists all contexts", g.Context)
		}
		return &Context{}, nil
	}
	return found, err
}

// Lock keeps other servers from choosing a name at the same time. Error: node.ErrLocked.
func (c *Contexts) Lock() (io.Closer, error) { return c.disk.Lock(lockFile) }

// Current returns the name of the current context. There may be no context of the name.
func (c *Contexts) Current() string {
	name, err := identity.ReadFile(c.disk, currentFile, contextBytesMax)
	if err != nil {
		return LocalContext
	}
	return cmp.Or(strings.TrimSpace(string(name)), LocalContext)
}

// Use makes a context the current one.
func (c *Contexts) Use(name string) error {
	if _, err := c.Load(name); err != nil {
		return err
	}
	return identity.WriteFile(c.disk, currentFile, []byte(name+"\n"))
}

// Names returns the names of all contexts, sorted.
func (c *Contexts) Names() ([]string, error) {
	files, err := c.disk.List(".")
	var names []string
	for _, file := range files {
		if name, ok := strings.CutSuffix(file, contextEnd); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// Load returns the context of a name. The error is fs.ErrNotExist if there is none.
func (c *Contexts) Load(name string) (*Context, error) {
	if !contextName.MatchString(name) {
		return nil, fmt.Errorf("context %q: %w", name, fs.ErrNotExist)
	}
	content, err := identity.ReadFile(c.disk, name+contextEnd, contextBytesMax)
	if err != nil {
		return nil, fmt.Errorf("context %s: %w", name, err)
	}
	context := &Context{}
	if err := json.Unmarshal(content, context); err != nil {
		return nil, fmt.Errorf("context %s: the file is not valid JSON: delete it with \"chasqui context delete %[1]s\": %w",
			name, err)
	}
	return context, nil
}

// Save replaces the context of a name.
func (c *Contexts) Save(name string, context *Context) error {
	if !contextName.MatchString(name) {
		return fmt.Errorf("context %q: a name must consist of up to 64 letters, digits, dots, hyphens and underscores", name)
	}
	content, err := json.MarshalIndent(context, "", "  ")
	if err != nil {
		return err
	}
	return identity.WriteFile(c.disk, name+contextEnd, append(content, '\n'))
}

// Delete removes the context of a name. The error is fs.ErrNotExist if there is none.
func (c *Contexts) Delete(name string) error {
	if !contextName.MatchString(name) {
		return fmt.Errorf("context %q: %w", name, fs.ErrNotExist)
	}
	return c.disk.Remove(name + contextEnd)
}
