// Package secure encrypts and mutually authenticates the connections between hosts. [Network] does so by wrapping
// another node.Network, transparently to its users.
//
// As with SSH, there is no certificate authority: every host has its own key ([Key]), and a list of the keys that it
// accepts ([Pin]). Connections are TLS 1.3. Their certificates only carry the keys. Names and dates in them are
// ignored, so nothing expires.
//
// Guarantees:
//
//   - Both ends of a connection hold a key that the other has pinned. A host that was dialled holds one that is pinned
//     for this address. [Network.Peer] returns the identity of the other end.
//   - When a pin is removed, the open connections of its key close at once.
//   - Unauthenticated peers cost little: a listener returns a connection only after the handshake, limits the number of
//     concurrent handshakes, and gives each a timeout.
//
// Reading order: key.go, pins.go, network.go, listener.go, conn.go, follow.go. Then how keys are distributed: known.go,
// token.go and join.go (joining a cluster), founding.go (bootstrapping one).
package secure
