// Package balancer is the TCP proxy in front of chasqui. It holds the virtual IP that clients connect to, and passes
// each connection on to a healthy frontend.
//
// Balancers come in pairs. The one that listens on the virtual IP (VIP) is its holder. The other one stands by and
// pings the holder every 200 ms. When three answers in a row are missing, the standby tries to listen on the VIP
// itself.
//
// On one machine there cannot be two holders, because the operating system lets only one process listen on an
// address. On two machines both may hold the VIP for a moment. Then the one with the lower rank releases it. A
// balancer that hears neither its peer nor any frontend assumes that it is cut off itself, and does not take the VIP,
// or releases it. If a holder dies and comes back, it stands by. The VIP does not return to it, because every move of
// the VIP breaks clients' connections.
//
// The proxy works on connections, not on HTTP requests, and it does not read encrypted data: TLS ends on the
// frontend's host. A frontend is healthy while GET /healthz, which is sent every 200 ms, answers 200. A new
// connection goes to the healthy frontend with the fewest connections. The proxy reads no byte of the client's request
// before it has reached a frontend, so a frontend that cannot be reached costs the client only time. Each connection to
// a frontend begins with a PROXY header, which has the client's address (package proxyheader).
//
// When a frontend becomes unhealthy, its connections are closed, and the clients' SDKs repeat their requests on new
// ones. A frontend that answers clients but is late with checks is busy. It keeps its connections, and gets new ones
// only if no other frontend is healthy. A frontend whose clock is far from those of the others is unhealthy too
// (clocks.go). A frontend that is cut off from the backend hosts gets no clients while another one is not, and a
// balancer that has only such frontends leaves the VIP to its peer (reach.go).
//
// Frontends can come and go while a balancer runs. The metadata service knows them by their heartbeats, and the
// balancer asks it every second (frontends.go).
//
// If the balancer itself lacks a resource, such as file descriptors, this does not make any frontend unhealthy.
// Clients for which it has no descriptors are refused (refuse.go), but no client can take all connections (package
// places).
//
// The main type is [Balancer]. decide.go decides who holds the VIP, and vip.go takes or releases it. pool.go knows
// the frontends, health.go checks them, and proxy.go copies the bytes.
package balancer
