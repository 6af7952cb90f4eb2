package cli

import (
	"errors"
	"net"

	"chasqui/node/localcluster"
)

// Service returns how clients on this machine reach the cluster in the data folder. Only a context knows a key.
func (f *ClusterFlags) Service(g *Global) (*Context, error) {
	if context, err := g.FindContext(); err != nil || context.Data == f.Data {
		return context, err
	}
	file, _, err := f.local(g)
	if err != nil {
		return nil, err
	}
	service := f.serviceOf(file)
	if service.Endpoint == "" {
		return nil, errors.New(f.Data + " does not record the endpoint of its cluster: pass --endpoint")
	}
	return service, nil
}

// serviceOf returns how clients on this machine reach the cluster of a file. It has no endpoint if the file has none.
func (f *ClusterFlags) serviceOf(file *localcluster.File) *Context {
	clients, encrypted := file.Listen, len(file.Of(localcluster.TLS)) > 0
	if frontends := file.Of(localcluster.Frontend); len(frontends) > 0 && len(file.Of(localcluster.Balancer)) == 0 {
		clients = frontends[0].Address // that of "chasqui dev", which may have chosen the port itself
	}
	if clients == "" {
		return &Context{}
	}
	return &Context{Endpoint: Endpoint(clients, encrypted), Shortcut: file.LocalListen, Data: f.Data}
}

// Endpoint returns the URL by which clients on this machine reach a server that listens on an address, with or without
// TLS.
func Endpoint(listen string, encrypted bool) string {
	if encrypted {
		return "https://" + LocalAddress(listen)
	}
	return "http://" + LocalAddress(listen)
}

// LocalAddress returns where this machine reaches a server that listens on an address.
func LocalAddress(listen string) string {
	if host, port, err := net.SplitHostPort(listen); err == nil && IsEveryAddress(host) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listen
}

// IsEveryAddress reports whether a server that listens on host does so on all addresses of its machine.
func IsEveryAddress(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || ip != nil && ip.IsUnspecified()
}
