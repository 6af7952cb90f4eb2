package topics

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"

	"chasqui/frontend/encryption"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
)

// Messages of topics are signed, so that HTTP servers can see who sends them. All frontends have the same key, which is
// in a record of the catalog and outlives them. With a keyring, the key is encrypted there. If the keyring is
// lost and renewed, the next signature makes another key. Subscribers find its certificate at another address.

const (
	// signerAccount and signerRecord name the record. No topic can have this name.
	signerAccount = "000000000000"
	signerRecord  = catalog.SignerTopic
	signerBits    = 2048
	// CertificatePath begins the path of the certificate.
	CertificatePath = "/SimpleNotificationService-"
)

// NoSignatures in Config.Signatures leaves signatures out.
const NoSignatures = "off"

// topicSigner is the signer once it is known. It is safe for concurrent use.
type topicSigner struct {
	known atomic.Pointer[sns.Signer]
	// turn has room for the one request that looks for the signer, or makes its key.
	turn chan struct{}
}

// sign signs an envelope of a subscription, unless that is switched off.
func (s *Service) sign(ctx context.Context, one *subscription, e *sns.Envelope, base string) error {
	switch s.config.Signatures {
	case NoSignatures:
		return nil
	case "":
	default:
		base = strings.TrimSuffix(s.config.Signatures, "/")
	}
	signer, err := s.findSigner(ctx, true)
	if err != nil {
		return fmt.Errorf("find the key that signs messages: %w", err)
	}
	set, err := s.cachedSettings(ctx, one)
	if err != nil {
		return err
	}
	version := "1"
	if set[topicSignature] == "2" {
		version = "2"
	}
	return signer.Sign(e, version, base)
}

// findSigner returns what signs messages. The first frontend that signs makes the key. Requests for the certificate
// only look for it, because they need no access key.
func (s *Service) findSigner(ctx context.Context, signs bool) (*sns.Signer, error) {
	if known := s.signer.known.Load(); known != nil {
		return known, nil
	}
	select {
	case s.signer.turn <- struct{}{}:
		defer func() { <-s.signer.turn }()
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: %w", metadata.ErrUnavailable, ctx.Err())
	}
	if known := s.signer.known.Load(); known != nil { // another request has found it
		return known, nil
	}
	record, text, err := s.storedKey(ctx)
	if isMissing(err) && signs {
		if err = s.storeNewKey(ctx, record); err == nil {
			_, text, err = s.storedKey(ctx)
		}
	}
	if err != nil {
		return nil, err
	}
	encoded, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS1PrivateKey(encoded)
	if err != nil {
		return nil, err
	}
	signer, err := sns.NewSigner(key)
	if err == nil {
		s.signer.known.Store(signer)
	}
	return signer, err
}

// storedKey returns the signing key in base64. It returns the record also if the key in it cannot be decrypted.
func (s *Service) storedKey(ctx context.Context) (record *catalog.Queue, text string, err error) {
	if record, err = s.catalog.GetQueue(ctx, signerAccount, catalog.TopicRecord(signerRecord)); err != nil {
		return nil, "", err
	}
	text, err = s.frontend.Keys().DecryptQueueSecret(ctx, signerAccount, signerRecord, record.Attributes.Topic)
	return record, text, err
}

// isMissing reports whether an error of storedKey says that there is no key, or that the key is lost.
func isMissing(err error) bool {
	return errors.Is(err, metadata.ErrNoSuchQueue) || errors.Is(err, encryption.ErrCannotDecrypt)
}

// storeNewKey stores a new key, in place of a lost key unless lost is nil. If another frontend is faster, its key
// stays.
func (s *Service) storeNewKey(ctx context.Context, lost *catalog.Queue) error {
	key, err := rsa.GenerateKey(s.host.Random, signerBits)
	if err != nil {
		return err
	}
	if err := s.frontend.Keys().Prepare(ctx, signerAccount); err != nil {
		return err
	}
	text := base64.StdEncoding.EncodeToString(x509.MarshalPKCS1PrivateKey(key))
	if text, err = s.frontend.Keys().EncryptQueueSecret(ctx, signerAccount, signerRecord, text); err != nil {
		return err
	}
	name, given, attributes := catalog.TopicRecord(signerRecord), []string{"Topic"}, catalog.Attributes{Topic: text}
	if lost == nil {
		_, err = s.catalog.CreateQueue(ctx, metadata.CreateRequest{
			Account: signerAccount, Name: name, Given: given, Attributes: attributes,
		})
	} else {
		s.host.Log.Warn("the signing key for topics was lost with a keyring; replacing it")
		_, err = s.catalog.SetAttributes(ctx, metadata.SetRequest{
			Account: signerAccount, Name: name, Given: given, Attributes: attributes, IfVersion: lost.Version,
		})
	}
	_, exists := errors.AsType[*metadata.QueueExistsError](err)
	if exists || errors.Is(err, metadata.ErrConflict) {
		return nil
	}
	return err
}

// routeCertificate implements extension.Route.
func (s *Service) routeCertificate(w http.ResponseWriter, r *http.Request) bool {
	if !strings.HasPrefix(r.URL.Path, CertificatePath) || r.Method != http.MethodGet {
		return false
	}
	s.serveCertificate(w, r)
	return true
}

// serveCertificate lets everybody check signatures.
func (s *Service) serveCertificate(w http.ResponseWriter, r *http.Request) {
	signer, err := s.findSigner(r.Context(), false)
	switch {
	case isMissing(err):
		http.NotFound(w, r)
	case err != nil:
		http.Error(w, "The certificate is not available now. Try again.", http.StatusServiceUnavailable)
	case r.URL.Path != signer.Path:
		http.NotFound(w, r)
	default:
		w.Header().Set("Content-Type", "application/x-pem-file")
		_, _ = w.Write(signer.Certificate) // an error means that the client is gone
	}
}
