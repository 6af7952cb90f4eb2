package topics

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"

	"chasqui/frontend/apierror"
	"chasqui/frontend/encryption"
	"chasqui/frontend/policy"
	"chasqui/frontend/services/sns"
	"chasqui/metadata"
	"chasqui/metadata/catalog"
	"chasqui/node/health"
	"chasqui/node/level/feature"
)

// The URL of an HTTPS subscriber may have a user and a password. The subscription stores its endpoint without the
// password, and keeps the Authorization header encrypted like the secrets of queues. An endpoint with a path or a query
// may have a token there, so it is encrypted too (encryption.DataKeys.EncryptURL).

// loginSettings returns the settings that store the "user:password" of a subscriber of a topic, which may be "". Equal
// logins have equal settings.
func (s *Service) loginSettings(ctx context.Context, account, topic, login string) (settings, error) {
	if login == "" {
		return settings{subscriptionBasicAuth: login, subscriptionSealedAuth: ""}, nil
	}
	sealed, err := s.frontend.Keys().EncryptQueueSecret(ctx, account, loginScope(topic), basicAuth(login))
	return settings{subscriptionBasicAuth: "", subscriptionSealedAuth: sealed}, err
}

// loginScope binds an encrypted login to the subscriptions of a topic.
func loginScope(topic string) string { return catalog.SubscriptionRecord(topic, "") }

func basicAuth(login string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(login))
}

// authorization returns the Authorization header for a subscriber, or "" if it has none.
func (s *Service) authorization(ctx context.Context, sub *subscription) (string, error) {
	if login := sub.settings[subscriptionBasicAuth]; login != "" {
		return basicAuth(login), nil
	}
	header, err := openLogin(ctx, s.frontend.Keys(), sub.record, sub.settings)
	if errors.Is(err, encryption.ErrCannotDecrypt) {
		s.host.Problems.Note(health.SecretLost, sub.arn.Account+"/"+sub.arn.Topic, err.Error())
	}
	return header, err
}

// CheckPassword returns an encryption.ErrCannotDecrypt, which says what to do, if a record is a subscription whose
// password was lost with a keyring.
func CheckPassword(ctx context.Context, keys *encryption.DataKeys, record *catalog.Queue) error {
	if !catalog.IsHTTPSubscription(record.Name) {
		return nil
	}
	set, err := settingsOf(record)
	if err == nil {
		_, err = openLogin(ctx, keys, record, set)
	}
	return err
}

// openLogin decrypts the Authorization header in the settings of a subscription.
func openLogin(ctx context.Context, keys *encryption.DataKeys, record *catalog.Queue, set settings) (string, error) {
	topic, _ := catalog.ParseTopicRecord(record.Name)
	header, err := keys.DecryptQueueSecret(ctx, record.Account, loginScope(topic), set[subscriptionSealedAuth])
	if errors.Is(err, encryption.ErrCannotDecrypt) {
		return "", lostPassword(fmt.Sprintf("the password of subscriber %s of topic %s of account %s is lost: "+
			"chasqui topic subscribe %[2]s URL", redactEndpoint(set[subscriptionEndpoint]), topic, record.Account))
	}
	return header, err
}

// lostPassword is an encryption.ErrCannotDecrypt that says what to do.
type lostPassword string

func (l lostPassword) Error() string { return string(l) }
func (lostPassword) Unwrap() error   { return encryption.ErrCannotDecrypt }

// storedEndpoint returns the form in which a new subscription of a topic stores its endpoint.
func (s *Service) storedEndpoint(ctx context.Context, topic sns.ARN, endpoint string) (string, error) {
	if s.records.Level() < feature.SealedPushURLs {
		return endpoint, nil
	}
	return s.frontend.Keys().EncryptURL(ctx, topic.Account, catalog.TopicRecord(topic.Topic), endpoint)
}

// plainEndpoint returns the endpoint of a subscription as it was subscribed, without its password.
func (s *Service) plainEndpoint(ctx context.Context, sub *subscription) (string, error) {
	return s.frontend.Keys().ShownURL(ctx, sub.record, sub.settings[subscriptionEndpoint])
}

// endpointFor returns the endpoint of a subscription as the caller may see it. Only a caller who may subscribe that
// endpoint sees its token.
func (s *Service) endpointFor(ctx context.Context, c *Caller, sub *subscription) (string, error) {
	endpoint, err := s.plainEndpoint(ctx, sub)
	if err != nil || c.Action == "" || !catalog.MayHaveToken(endpoint) {
		return endpoint, err
	}
	topic, err := s.records.Queue(ctx, sub.arn.Account, catalog.TopicRecord(sub.arn.Topic))
	if errors.Is(err, metadata.ErrNoSuchQueue) {
		return catalog.RedactURL(endpoint), nil
	}
	if err != nil {
		return "", err
	}
	c.SetConditions(policy.SubscribeConditions(sub.settings[subscriptionProtocol], endpoint))
	defer c.SetConditions(nil)
	err = c.Authorize(s.api, "Subscribe", topic)
	if denial, ok := errors.AsType[*apierror.Error](err); ok && denial.Kind == apierror.AccessDenied {
		return catalog.RedactURL(endpoint), nil
	}
	return endpoint, err
}

// SealSecrets implements push.Subscriptions.
func (s *Service) SealSecrets(ctx context.Context, record *catalog.Queue) error {
	if !catalog.IsHTTPSubscription(record.Name) {
		return nil
	}
	set, err := settingsOf(record)
	if err != nil {
		return err
	}
	arn := s.ARN(record)
	endpoint, err := s.storedEndpoint(ctx, arn, set[subscriptionEndpoint])
	if err != nil || (set[subscriptionBasicAuth] == "" && endpoint == set[subscriptionEndpoint]) {
		return err
	}
	return s.changeSettings(metadata.WithActor(ctx, nil), arn, func(present settings) error {
		present[subscriptionEndpoint] = endpoint  // a subscription keeps its endpoint
		if present[subscriptionBasicAuth] == "" { // it has no password, or the record was outdated
			return nil
		}
		sealed, err := s.loginSettings(ctx, arn.Account, arn.Topic, present[subscriptionBasicAuth])
		maps.Copy(present, sealed)
		return err
	})
}
