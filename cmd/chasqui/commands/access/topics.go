package access

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
)

func (s *Service) connectTopics(keys aws.CredentialsProvider, client aws.HTTPClient) *sns.Client {
	endpoint := EndpointOfTopics(s.Endpoint)
	return sns.New(sns.Options{
		BaseEndpoint: &endpoint, Region: s.Region, Credentials: keys, HTTPClient: client, RetryMaxAttempts: AttemptsMax,
	})
}

// WatchTopic is Watch for a request of SNS.
func (a *Attempts) WatchTopic(o *sns.Options) { a.Retryer, o.Retryer = o.Retryer, a }
