package access

import (
	"context"
	"regexp"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"chasqui/cmd/chasqui/cli"
)

// The API ignores the host in a queue's URL, and the region in an ARN. So a command that is given a queue of another
// service would act on the queue of the same name at its own endpoint. This file rejects such arguments.

const selectService = "select the service with -c or --endpoint"

// checkURL returns an error unless a queue's URL leads to the endpoint, or begins like the URLs that the service
// returns. It sends no request to the host in the URL, which must not get the access key.
func (c *Connection) checkURL(ctx context.Context, url string) error {
	if cli.LeadsTo(url, c.endpoint) || cli.LeadsTo(url, c.aliases...) || c.returnsURLsLike(url) {
		return nil
	}
	name := QueueName(strings.TrimSuffix(url, "/"))
	request := &sqs.GetQueueUrlInput{QueueName: &name}
	if account := AccountOf(url); accountNumber.MatchString(account) {
		request.QueueOwnerAWSAccountId = &account
	}
	found, err := c.GetQueueUrl(ctx, request)
	if err == nil {
		c.noteURL(aws.ToString(found.QueueUrl))
	} else if err = c.Explain(name, err); cli.ExitCode(err, 0) == cli.ExitUnavailable || ctx.Err() != nil {
		return err
	} else if page, failed := c.ListQueues(ctx, &sqs.ListQueuesInput{MaxResults: aws.Int32(1)}); failed == nil {
		for _, other := range page.QueueUrls { // the queue is missing or hidden, but the URL of any other will do
			c.noteURL(other)
		}
	}
	switch {
	case c.returnsURLsLike(url):
		return nil
	case err != nil && cli.ExitCode(err, 0) != cli.ExitNotFound:
		return cli.Misused("cannot tell whether %s is a queue of %s: %s: %v", url, c.endpoint, selectService, err)
	}
	return cli.Misused("%s is not a queue of %s, which this command uses: %s, or give only the name of the queue",
		url, c.endpoint, selectService)
}

var accountNumber = regexp.MustCompile(`^[0-9]{12}$`)

// accountAndName matches the end of a queue's URL.
var accountAndName = regexp.MustCompile(`([^/])(/[^/]+){1,2}$`)

// noteURL remembers how a queue's URL from the service begins.
func (c *Connection) noteURL(url string) {
	c.urlBase.Store(new(accountAndName.ReplaceAllString(url, "$1")))
}

func (c *Connection) returnsURLsLike(url string) bool {
	return cli.LeadsTo(url, aws.ToString(c.urlBase.Load()))
}

// CheckARNs returns an error if an argument is the ARN of a queue, a topic or a subscription in another region than
// that of the service. It ignores other arguments.
func (c *Connection) CheckARNs(ctx context.Context, arguments ...string) error {
	for _, arn := range arguments {
		region := regionInARN(arn)
		if region == "" || region == c.Options().Region {
			continue
		}
		own, err := c.ownARN(ctx, arn) // the region for signing may be only a default
		switch {
		case cli.ExitCode(err, 0) == cli.ExitUnavailable || ctx.Err() != nil:
			return err
		case err != nil:
			return cli.Misused("cannot tell whether %s is in the region %s: %s, or confirm the region with --region: %v",
				c.endpoint, region, selectService, err)
		case regionInARN(own) != region:
			return cli.Misused("%s is not in %s, the region of %s: %s, or use %s",
				arn, regionInARN(own), c.endpoint, selectService, inRegion(arn, regionInARN(own)))
		}
	}
	return nil
}

// ownARN returns the ARN that the service gives to the queue or the topic in an ARN.
func (c *Connection) ownARN(ctx context.Context, arn string) (string, error) {
	parts := strings.Split(arn, ":")
	if parts[arnService] == "sqs" {
		url := c.URLInAccount(AccountInARN(arn), QueueName(arn))
		attributes, err := c.Attributes(ctx, &url, types.QueueAttributeNameQueueArn)
		return attributes["QueueArn"], err
	}
	topic := strings.Join(parts[:arnParts], ":")
	got, err := c.Topics.GetTopicAttributes(ctx, &sns.GetTopicAttributesInput{TopicArn: &topic})
	if err != nil {
		return "", c.Explain(QueueName(topic), err)
	}
	return got.Attributes["TopicArn"], nil
}

// The positions of some parts of an ARN.
const arnService, arnRegion = 2, 3

// regionInARN returns "" if the text is not an ARN.
func regionInARN(text string) string {
	if parts := strings.Split(text, ":"); len(parts) >= arnParts && parts[0] == "arn" {
		return parts[arnRegion]
	}
	return ""
}

func inRegion(arn, region string) string {
	parts := strings.Split(arn, ":")
	parts[arnRegion] = region
	return strings.Join(parts, ":")
}
