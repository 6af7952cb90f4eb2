package access

import (
	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/smithy-go/middleware"
)

func (s *Service) connectTopics(keys aws.CredentialsProvider, client aws.HTTPClient,
	options []func(*middleware.Stack) error) *sns.Client {
	endpoint := EndpointOfTopics(s.Endpoint)
	return sns.New(sns.Options{
		BaseEndpoint: &endpoint, Region: s.Region, Credentials: keys, HTTPClient: client, RetryMaxAttempts: AttemptsMax,
		APIOptions: options,
	})
}

// WatchTopic is Watch for a request of SNS.
func (a *Attempts) WatchTopic(o *sns.Options) { a.Retryer, o.Retryer = o.Retryer, a }
