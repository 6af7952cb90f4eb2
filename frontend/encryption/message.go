package encryption

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chasqui/metadata/catalog"
	"chasqui/node"
)

// Message is what is encrypted of a message. All of it is encrypted together:
//
//	MD5 of the body 16 | length, attributes | length, system attributes | length, deduplication id | body
//
// Lengths are varints. The body may be compressed (compress.go). The message id, the times, the sender, the message
// group and the size stay readable.
type Message struct {
	Body []byte
	// BodyJSON is nil, or the body as a JSON string. If the body is compressed, this form is stored in its place.
	BodyJSON []byte
	// BodyDigest is the MD5 of the body. Receivers get it with every message, and need not compute it again.
	BodyDigest [16]byte
	// Attributes and SystemAttributes are encoded by package frontend/protocol.
	Attributes, SystemAttributes []byte
	// DeduplicationID is the one that the producer gave.
	DeduplicationID string
}

// Encrypter encrypts the messages of one request to a queue.
type Encrypter struct {
	random node.Random
	queue  uint64
	key    *dataKey
	// first is the account's first key, whose HMACs stand for deduplication ids.
	first   *dataKey
	earlier bool
	// hasOwnKey is true if the queue names a KMS key of its own.
	hasOwnKey bool
}

// Encrypter returns what encrypts messages for a queue now. It is nil if messages are not encrypted. Errors:
// ErrUnavailable, *KMSError.
func (d *DataKeys) Encrypter(ctx context.Context, queue *catalog.Queue) (*Encrypter, error) {
	if err := d.refuseIfRestoring(ctx, queue); err != nil {
		return nil, err
	}
	a, first, err := d.firstKey(ctx, queue.Account)
	if err != nil || first == nil {
		return nil, err
	}
	now := d.host.QueueClock().Now()
	s := &Encrypter{random: d.host.Random, queue: queue.ID, key: first, first: first,
		hasOwnKey: ownKeyName(queue) != ""}
	s.earlier = queue.CreatedMs < a.first.CreatedMs && now.Before(time.UnixMilli(a.first.CreatedMs).Add(retryWindow))
	if name := d.kmsOf(queue); name != "" {
		if s.key, err = d.ownKey(ctx, queue, name); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// DataKey returns the id of the data key that encrypts.
func (s *Encrypter) DataKey() uint64 { return s.key.id }

// Encrypt encrypts a message.
func (s *Encrypter) Encrypt(m *Message) (sealed []byte, isCompressed bool) {
	if !s.hasOwnKey {
		format := byte(versionCompressed)
		text := m.Body
		if m.BodyJSON != nil {
			format = versionCompressedJSON
			text = m.BodyJSON
		}
		sealed = compress(text, len(m.Body), func(body []byte) []byte { return s.key.encrypt(s.random, format, m, body) })
	}
	if sealed != nil {
		return sealed, true
	}
	return s.key.encrypt(s.random, version, m, m.Body), false
}

// DeduplicationID returns what stands for a deduplication id in the queue. earlier is what stood for it before the
// messages of the account were encrypted. It is empty if no send from before that time can be repeated any more.
func (s *Encrypter) DeduplicationID(id string) (sealed, earlier string) {
	if s.earlier {
		earlier = id
	}
	return s.first.deduplicationID(s.queue, id), earlier
}

var withoutKeys = new(account)

// account returns the data keys of an account, from memory if they are known. If the keyring does not decrypt the first
// one, it looks now and then whether an operator has replaced that.
func (d *DataKeys) account(ctx context.Context, name string) (*account, error) {
	if d == nil {
		return withoutKeys, nil
	}
	a := d.known(name)
	if a != nil && (a.first == nil || a.unwrapped[a.first.ID].dataKey != nil ||
		node.Since(d.host.Clock, a.readAt) <= missingKeyTTL) {
		return a, nil
	}
	return d.load(ctx, name)
}

// firstKey returns the data keys of an account, and the first one ready for use. That is nil if messages are not
// encrypted. Error: ErrUnavailable.
func (d *DataKeys) firstKey(ctx context.Context, name string) (*account, *dataKey, error) {
	a, err := d.account(ctx, name)
	if err != nil || a.first == nil {
		return a, nil, err
	}
	first, ok := a.unwrapped[a.first.ID]
	if !ok {
		return a, nil, d.missingKeyError(a.first)
	}
	return a, first.dataKey, nil
}

func (d *DataKeys) known(name string) *account {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.accounts[name]
}

// ownAliases are the names that SQS and SNS have for the keys that they manage themselves. Here that is the keyring.
var ownAliases = []string{"alias/aws/sqs", "alias/aws/sns"}

// kmsOf returns the name of the KMS key for new messages of a queue, "" for the keyring. Without any key management
// service the keyring serves for all names, so that programs written for AWS work.
func (d *DataKeys) kmsOf(queue *catalog.Queue) string {
	if len(d.kms) == 0 {
		return ""
	}
	return ownKeyName(queue)
}

// ownKeyName returns the queue's KmsMasterKeyId, or "" if that is none or one of ownAliases.
func ownKeyName(queue *catalog.Queue) string {
	name := queue.Attributes.KmsMasterKeyId
	if slices.Contains(ownAliases, name[strings.LastIndexByte(name, ':')+1:]) {
		return ""
	}
	return name
}

func reusePeriod(queue *catalog.Queue) time.Duration {
	return time.Duration(queue.Attributes.KmsDataKeyReusePeriodSeconds) * time.Second
}

// dataKey is an unwrapped data key. It is safe for concurrent use.
type dataKey struct {
	id     uint64
	cipher *xaes
	// aad is authenticated with every message: the version, the id, and the account. So no message can be given to
	// another account. The others have versionCompressed and versionCompressedJSON instead.
	aad, aadCompressed, aadCompressedJSON []byte
	// deduplication is the key for the HMACs of deduplication ids, and nonces that for the nonces of secrets.
	deduplication, nonces []byte
	prefix                noncePrefix
}

// prefixUsesMax is how many messages share the first half of their nonces, and so an AES key. The second halves are
// random, so two of them are equal with a probability of 2^-73.
const prefixUsesMax = 1 << 12

// noncePrefix is the first half of the nonces of consecutive messages. It is safe for concurrent use.
type noncePrefix struct {
	mu       sync.Mutex // guards the fields below
	half     [halfNonceBytes]byte
	usesLeft int
}

// apply replaces the first half of a random nonce by the prefix. If the prefix is used up, that half becomes the next.
func (p *noncePrefix) apply(nonce []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.usesLeft == 0 {
		p.half = [halfNonceBytes]byte(nonce)
		p.usesLeft = prefixUsesMax
	}
	p.usesLeft--
	copy(nonce, p.half[:])
}

func newDataKey(record *catalog.DataKey, key [keyBytes]byte) *dataKey {
	aadOf := func(version byte) []byte {
		return append(binary.BigEndian.AppendUint64([]byte{version}, record.ID), record.Account...)
	}
	return &dataKey{
		id: record.ID, cipher: newXAES(key), aad: aadOf(version),
		aadCompressed: aadOf(versionCompressed), aadCompressedJSON: aadOf(versionCompressedJSON),
		deduplication: hmacOf(key[:], []byte("deduplication ids")), nonces: hmacOf(key[:], []byte("nonces of secrets")),
	}
}

func hmacOf(key []byte, texts ...[]byte) []byte {
	h := hmac.New(sha256.New, key)
	for _, text := range texts {
		h.Write(text) // a hash never returns an error
	}
	return h.Sum(nil)
}

// encrypt encrypts a message. body is m.Body in the form that the version format demands.
func (k *dataKey) encrypt(random node.Random, format byte, m *Message, body []byte) []byte {
	room := len(m.BodyDigest) + 3*binary.MaxVarintLen32 + len(m.Attributes) + len(m.SystemAttributes) +
		len(m.DeduplicationID) + len(body)
	b := append(begin(random, room), m.BodyDigest[:]...)
	b[0] = format
	k.prefix.apply(b[1:])
	b = append(binary.AppendUvarint(b, uint64(len(m.Attributes))), m.Attributes...)
	b = append(binary.AppendUvarint(b, uint64(len(m.SystemAttributes))), m.SystemAttributes...)
	b = append(binary.AppendUvarint(b, uint64(len(m.DeduplicationID))), m.DeduplicationID...)
	return k.cipher.encrypt(append(b, body...), k.aadFor(format))
}

func (k *dataKey) aadFor(format byte) []byte {
	switch format {
	case versionCompressed:
		return k.aadCompressed
	case versionCompressedJSON:
		return k.aadCompressedJSON
	default:
		return k.aad
	}
}

// decrypt decrypts a message in the memory of sealed, which the message then uses.
func (k *dataKey) decrypt(sealed []byte) (Message, error) {
	if len(sealed) < headBytes {
		return Message{}, errDamaged
	}
	format := sealed[0]
	if format < version || format > versionCompressedJSON {
		return Message{}, errDamaged
	}
	text, err := k.cipher.open(sealed[headBytes:headBytes], sealed, k.aadFor(format))
	if err != nil {
		return Message{}, err
	}
	m, err := readMessage(text)
	if err == nil && format != version {
		m.Body, err = expand(m.Body)
	}
	if format == versionCompressedJSON {
		m.BodyJSON = m.Body
		m.Body = nil
	}
	return m, err
}

func readMessage(text []byte) (m Message, err error) {
	if len(text) < len(m.BodyDigest) {
		return Message{}, errDamaged
	}
	rest := text[copy(m.BodyDigest[:], text):]
	var parts [3][]byte
	for i := range parts {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length > uint64(len(rest)-n) {
			return Message{}, errDamaged
		}
		end := n + int(length)
		parts[i], rest = rest[n:end:end], rest[end:]
	}
	m.Attributes, m.SystemAttributes, m.DeduplicationID, m.Body = parts[0], parts[1], string(parts[2]), rest
	return m, nil
}

// deduplicationBytes is how much of an HMAC stands for a deduplication id. Two of 192 bits are never equal by accident.
const deduplicationBytes = 24

// deduplicationID returns what stands for a deduplication id of a queue. The id itself, or a plain hash of it, could be
// guessed, and content-based deduplication makes the id from the body.
func (k *dataKey) deduplicationID(queue uint64, id string) string {
	sum := hmacOf(k.deduplication, binary.BigEndian.AppendUint64(nil, queue), []byte(id))
	return base64.RawURLEncoding.EncodeToString(sum[:deduplicationBytes])
}

// An encrypted text has 41 bytes more than the text itself:
//
//	version 1 | nonce 24 | ciphertext | tag 16
const (
	version = 1
	// The other versions are only for messages. They say that the body is compressed: as it is, or as a JSON string.
	versionCompressed     = 2
	versionCompressedJSON = 3

	keyBytes   = 32
	nonceBytes = 24
	tagBytes   = 16
	headBytes  = 1 + nonceBytes

	halfNonceBytes = nonceBytes / 2
)

var errDamaged = errors.New("the ciphertext is damaged, or was encrypted with another key or for another purpose")

// xaes is XAES-256-GCM (c2sp.org/XAES-256-GCM) with one key. The first half of a nonce makes a new AES key, and the
// second half is the nonce of AES-256-GCM. A nonce of 24 random bytes never repeats in practice. With the 12 bytes of
// AES-GCM alone, a key would be safe for only some billion texts, and its users would have to count them.
type xaes struct {
	block cipher.Block
	mask  [aes.BlockSize]byte // K1 of the specification
	// recent caches the derived keys, because to derive one takes longer than to encrypt 1 KiB. The messages of a queue
	// have about one key for each frontend at a time. The first byte of a nonce selects the element.
	recent [recentKeys]atomic.Pointer[derivedKey]
}

const recentKeys = 16

// derivedKey is the key for all nonces with the same first half. It is immutable.
type derivedKey struct {
	half [halfNonceBytes]byte
	key  [keyBytes]byte
	gcm  cipher.AEAD
}

func newXAES(key [keyBytes]byte) *xaes {
	block, err := aes.NewCipher(key[:])
	if err != nil {
		panic(fmt.Sprintf("seal: AES refuses a key of %d bytes: %v", len(key), err))
	}
	x := &xaes{block: block}
	block.Encrypt(x.mask[:], x.mask[:])
	carry := byte(0)
	for i := len(x.mask) - 1; i >= 0; i-- {
		x.mask[i], carry = x.mask[i]<<1|carry, x.mask[i]>>7
	}
	x.mask[len(x.mask)-1] ^= carry * 0x87
	return x
}

// gcm returns AES-256-GCM with the key for a nonce. The rest of the nonce is for its Seal and Open.
func (x *xaes) gcm(nonce []byte) (gcm cipher.AEAD, rest []byte) {
	half := [halfNonceBytes]byte(nonce)
	cached := &x.recent[half[0]%recentKeys]
	d := cached.Load()
	if d == nil || d.half != half {
		d = x.derive(half)
		cached.Store(d)
	}
	return d.gcm, nonce[halfNonceBytes:nonceBytes]
}

func (x *xaes) derive(half [halfNonceBytes]byte) *derivedKey {
	d := &derivedKey{half: half}
	key := &d.key
	for i := range 2 {
		part := key[i*aes.BlockSize:][:aes.BlockSize]
		copy(part, []byte{0, byte(i + 1), 'X', 0})
		copy(part[4:], half[:])
		for j := range part {
			part[j] ^= x.mask[j]
		}
		x.block.Encrypt(part, part)
	}
	block, err := aes.NewCipher(key[:])
	if err == nil {
		d.gcm, err = cipher.NewGCM(block)
	}
	if err != nil {
		panic(fmt.Sprintf("seal: AES-GCM refuses a key of %d bytes: %v", len(key), err))
	}
	return d
}

// begin returns the head of an encrypted text, with room for a text of this length behind it.
func begin(random node.Random, length int) []byte {
	sealed := make([]byte, headBytes, headBytes+length+tagBytes)
	sealed[0] = version
	// A Host's Random never fails.
	_, _ = random.Read(sealed[1:])
	return sealed
}

// encrypt encrypts the text that follows the head, in place, and appends the tag. It also authenticates about, which
// says what the text belongs to.
func (x *xaes) encrypt(text, about []byte) []byte {
	gcm, nonce := x.gcm(text[1:])
	return gcm.Seal(text[:headBytes], nonce, text[headBytes:], about)
}

// decrypt decrypts what encrypt has encrypted with the same about, and appends the text to to. It may decrypt in place,
// if to is sealed[headBytes:headBytes].
func (x *xaes) decrypt(to, sealed, about []byte) ([]byte, error) {
	if len(sealed) == 0 || sealed[0] != version {
		return nil, errDamaged
	}
	return x.open(to, sealed, about)
}

// open is decrypt for a caller that has checked the version.
func (x *xaes) open(to, sealed, about []byte) ([]byte, error) {
	if len(sealed) < headBytes+tagBytes {
		return nil, errDamaged
	}
	gcm, nonce := x.gcm(sealed[1:])
	text, err := gcm.Open(to, nonce, sealed[headBytes:], about)
	if err != nil {
		return nil, errDamaged
	}
	return text, nil
}
