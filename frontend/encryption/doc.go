// Package encryption encrypts the data that backend and metadata hosts store but must not be able to read: messages,
// and the secrets of access keys.
//
// A [Keyring] has the keys, and only frontends have a keyring. It does not encrypt messages itself. Each account has a
// data key, which the keyring wraps and the catalog stores. [DataKeys] gets these keys and provides an [Encrypter] for
// sends and a [Decrypter] for receives. A key management service can wrap data keys too ([KMS]).
//
// Every ciphertext is bound to its owner by associated data. So it cannot be decrypted if an attacker moves it to
// another account or to another access key.
//
//	keyring.go   the keys and their file
//	rotate.go    how a key is replaced, and copies under a passphrase
//	needed.go    which keys the cluster needs, and whether a copy has them
//	watch.go     how a frontend notices that its file is lost, and writes it again
//	datakeys.go  the cache of data keys, and how long a key is used
//	fetch.go     creating data keys, and fetching them from the catalog
//	message.go   the cipher, and the format of an encrypted message
//	kms.go       key management services, and what is done after one of their keys was rotated. transit.go speaks to
//	             HashiCorp Vault and OpenBao
//	session.go   temporary keys of roles, which nothing stores
//	backup.go    keys that sign a backup. backupneeds.go finds the keys that its restore needs
//	passphrase.go  the copy of the keyring that a backup carries
//	restore.go   re-encrypting the records of a backup whose keys are retired, or from another keyring
//	url.go       the URLs of pushes and subscribers, which may have tokens
//	secret.go    secrets of access keys and queues. Commands that create access keys have no keyring and ask a frontend
package encryption
