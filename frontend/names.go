package frontend

import "strings"

// This file builds, parses and validates the names of a queue: its plain name, its URL ("https://host/account/name")
// and its ARN. Parsing is lenient, because applications keep URLs that were written for AWS or for SQS mocks, such as
// ElasticMQ.

// Evidence: the forms of URLs and ARNs are from AWS's documentation. SQS was observed to accept a URL with any host,
// and also just the queue's name.

// queueURL returns the URL of a queue as this caller can reach it.
func (c *caller) queueURL(account, name string) string {
	return strings.TrimSuffix(c.baseURL, "/") + "/" + account + "/" + name
}

// queueURLs returns the URLs of several queues of an account.
func (c *caller) queueURLs(account string, names []string) []string {
	var urls []string
	for _, name := range names {
		urls = append(urls, c.queueURL(account, name))
	}
	return urls
}

// queueARN returns a queue's Amazon resource name. ARNs from clients, and those that are stored, may have another
// region. To compare them, use queue.ParseARN, which ignores the region.
func (c *Config) queueARN(account, name string) string {
	return "arn:aws:sqs:" + c.Region + ":" + account + ":" + name
}

// nameInARN returns the queue name at the end of an ARN. A text without a colon is returned unchanged.
func nameInARN(arn string) string { return arn[strings.LastIndex(arn, ":")+1:] }

// elasticMQAccount is the path segment that ElasticMQ's queue URLs have in place of the account. Many applications have
// such URLs in their configuration.
const elasticMQAccount = "queue"

// parseQueueURL returns the account and name of the queue that a QueueUrl parameter names. Only the last two segments
// of its path count, so host and port do not matter. A bare name is a queue of the caller's account. If the parameter
// is empty, the path of the HTTP request names the queue.
func (c *caller) parseQueueURL(queueURL string) (account, name string, err error) {
	if queueURL == "" {
		queueURL, err = c.pathAsQueueURL()
		if err != nil {
			return "", "", err
		}
	}

	// Remove the scheme, the host and the query.
	path := queueURL
	if _, rest, found := strings.Cut(path, "://"); found {
		_, path, _ = strings.Cut(rest, "/")
	}
	path, _, _ = strings.Cut(path, "?")

	account, name, hasAccount := splitQueuePath(path)
	if !hasAccount || c.meansOwnAccount(account) {
		account = c.account
	}
	if !validQueueName(name) || !isAccount(account) {
		return "", "", errQueueDoesNotExist
	}
	return account, name, nil
}

// pathAsQueueURL returns the path of the HTTP request, or an error if that path cannot replace the QueueUrl parameter.
func (c *caller) pathAsQueueURL() (string, error) {
	if c.queuePath != "" { // the path ends with "account/name"
		return c.queuePath, nil
	}
	hasSeveralSegments := c.httpRequest != nil && strings.Contains(strings.Trim(c.httpRequest.URL.Path, "/"), "/")
	if !hasSeveralSegments {
		return "", missingParameter("QueueUrl")
	}
	// The segment before the name is no account number. Only a server without authentication accepts that.
	if !c.authDisabled {
		return "", errNoAccountInPath
	}
	return c.httpRequest.URL.Path, nil
}

// meansOwnAccount reports whether the account segment of a queue URL is a placeholder for the caller's own account.
func (c *caller) meansOwnAccount(segment string) bool {
	if c.singleAccount || segment == elasticMQAccount {
		return true
	}
	return c.authDisabled && !isAccount(segment)
}

// splitQueuePath returns the last two segments of a path. If there is only one, it is the name. Earlier segments are
// ignored, because a proxy may add a prefix to all paths.
func splitQueuePath(path string) (account, name string, hasAccount bool) {
	path = strings.Trim(path, "/")
	directory, name, hasAccount := strings.CutLast(path, "/")
	if !hasAccount {
		return "", path, false
	}
	return directory[strings.LastIndex(directory, "/")+1:], name, true
}

// isQueuePath reports whether a path ends with "account/name".
func isQueuePath(path string) bool {
	account, _, _ := splitQueuePath(path)
	return isAccount(account) || account == elasticMQAccount
}

// queueNameBytesMax is SQS's limit for a queue's name, suffix included.
const queueNameBytesMax = 80

// fifoSuffix ends the name of every FIFO queue.
const fifoSuffix = ".fifo"

// validQueueName reports whether a queue may have this name: letters, digits, hyphens and underscores, and an optional
// ".fifo" at the end.
func validQueueName(name string) bool {
	stem := strings.TrimSuffix(name, fifoSuffix)
	if stem == "" || len(name) > queueNameBytesMax {
		return false
	}
	return onlyBytes(stem, isWordByte)
}

// isWordByte reports whether c is a letter, a digit, a hyphen or an underscore. Queue names and the IDs of batch
// entries consist of these.
func isWordByte(c byte) bool {
	isLetter := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z')
	isDigit := c >= '0' && c <= '9'
	return isLetter || isDigit || c == '-' || c == '_'
}

// onlyBytes reports whether every byte of text is allowed.
func onlyBytes(text string, allowed func(byte) bool) bool {
	for i := range len(text) {
		if !allowed(text[i]) {
			return false
		}
	}
	return true
}

// isAccount reports whether text is an account number: 12 digits.
func isAccount(text string) bool {
	if len(text) != 12 {
		return false
	}
	for i := range len(text) {
		if text[i] < '0' || text[i] > '9' {
			return false
		}
	}
	return true
}
