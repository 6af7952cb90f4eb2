// Package encryption encrypts what the hosts behind the frontends store but must not read: messages, and the secrets of
// access keys.
//
// A [Keyring] has the keys, and only frontends have a keyring. It does not encrypt messages itself. Each account has a
// data key, which the keyring wraps and the catalog stores. [DataKeys] gets these keys and gives out a [Encrypter] for
// sends and an [Decrypter] for receives. A key management service can wrap data keys too ([KMS]).
//
// Every text is encrypted together with what it belongs to. So it cannot be decrypted if an attacker gives it to
// another account or to another access key.
//
//	keyring.go   the keys and their file
//	rotate.go    how a key is replaced, and copies under a passphrase
//	needed.go    which keys the cluster needs, and whether a copy has them
//	watch.go     how a frontend notices that its file is lost, and writes it again
//	datakeys.go  data keys, and who may use them for how long
//	fetch.go     who makes data keys, and gets them from the catalog
//	message.go   the cipher, and the format of an encrypted message
//	kms.go       key management services, and what is done after one of their keys was rotated. transit.go speaks to
//	             HashiCorp Vault and OpenBao
//	session.go   temporary keys of roles, which nothing stores
//	backup.go    keys that sign a backup. backupneeds.go finds the keys that its restore needs
//	secret.go    secrets of access keys and queues. Commands that create access keys have no keyring and ask a frontend
package encryption
