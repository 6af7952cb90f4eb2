package testcontrol

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
)

// responseBytesMax bounds the response to a request.
const responseBytesMax = 64 << 10

// Command is "chasqui test".
type Command struct {
	access.Service `embed:""`

	Advance advanceCommand `cmd:"" help:"Advance the time of all queues."`
	Reset   resetCommand   `cmd:"" help:"Delete all queues and topics, and create the declared ones again."`
}

// Help is shown by chasqui test --help.
func (*Command) Help() string {
	return `These commands work only with "chasqui dev", and only if its data directory is temporary or it has
--test-control. With --auth on, they need a root key. A test can also send their HTTP requests itself.

Examples:

    chasqui test advance 10m
    chasqui test reset
    curl -X POST "$AWS_ENDPOINT_URL_SQS/_chasqui/advance?by=10m"
    curl -X POST "$AWS_ENDPOINT_URL_SQS/_chasqui/reset"`
}

type advanceCommand struct {
	By time.Duration `arg:"" name:"duration" help:"How far to advance, such as 30s, 10m or 4d. 0s only prints the time."`
}

// Help is shown by chasqui test advance --help.
func (*advanceCommand) Help() string {
	return `When the command returns, visibility timeouts, delays, retry delays, schedules, deduplication windows and
retention have taken effect. The time never goes back. Signatures and long polls keep using the real time.

Example:

    chasqui test advance 10m`
}

// Run advances the time.
func (c *advanceCommand) Run(g *cli.Global, test *Command) error {
	result, err := test.post(g, advancePath, url.Values{byParameter: {c.By.String()}})
	if err != nil {
		return err
	}
	if result.SchedulesSkipped {
		fmt.Fprintf(g.Stderr, "warning: schedules were due more than %d times, so each has sent only one message for its "+
			"remaining times\n", scheduleStopsMax)
	}
	ahead := time.Duration(result.AheadSeconds * float64(time.Second)).Round(time.Millisecond)
	text := fmt.Sprintf("the time of the queues is %s, %s ahead", cli.TimeFor(g.Stdout, result.Now),
		cli.ShortDuration(ahead))
	return g.Say(test.Output, result, text)
}

type resetCommand struct{}

// Help is shown by chasqui test reset --help.
func (*resetCommand) Help() string {
	return `The command permanently deletes the queues, topics and messages of all accounts, even protected ones. It
then creates what the server's --queues has declared. Users and access keys stay, and the time does not go back.

Example:

    chasqui test reset`
}

// Run resets the server.
func (*resetCommand) Run(g *cli.Global, test *Command) error {
	result, err := test.post(g, resetPath, nil)
	if err != nil {
		return err
	}
	return g.Say(test.Output, result, "reset "+test.Endpoint)
}

// post sends a signed request. It does not retry, because a second advance would add to the first.
func (c *Command) post(g *cli.Global, path string, parameters url.Values) (*Result, error) {
	ctx, release := cli.UntilSignal()
	defer release()
	request, err := c.signedRequest(ctx, g, path+"?"+parameters.Encode())
	if err != nil {
		return nil, err
	}
	response, err := c.Connect(requestTimeout).Options().HTTPClient.Do(request)
	if err != nil {
		return nil, cli.Unavailable("no response from %s: %w", c.Endpoint, err)
	}
	defer response.Body.Close()

	var body struct {
		Result
		Error string `json:"error"`
	}
	err = json.NewDecoder(io.LimitReader(response.Body, responseBytesMax)).Decode(&body)
	switch {
	case err == nil && response.StatusCode == http.StatusOK && !body.Now.IsZero():
		return &body.Result, nil
	case err != nil || body.Error == "":
		return nil, fmt.Errorf("%s has responded with status %d: only \"chasqui dev\" lets tests control it", c.Endpoint,
			response.StatusCode)
	case response.StatusCode == http.StatusBadRequest:
		return nil, cli.Misused("%s", body.Error)
	case response.StatusCode == http.StatusServiceUnavailable:
		return nil, cli.Unavailable("%s: %s", c.Endpoint, body.Error)
	}
	return nil, fmt.Errorf("%s: %s", c.Endpoint, body.Error)
}

func (c *Command) signedRequest(ctx context.Context, g *cli.Global, target string) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, strings.TrimSuffix(c.Endpoint, "/")+target, nil)
	if err != nil {
		return nil, err
	}
	key := aws.Credentials{AccessKeyID: c.AccessKey, SecretAccessKey: c.SecretKey, SessionToken: c.SessionToken}
	emptyBody := sha256.Sum256(nil)
	err = v4.NewSigner().SignHTTP(ctx, key, request, hex.EncodeToString(emptyBody[:]), "sqs", c.Region, cli.Clock().Now())
	return request, err
}
