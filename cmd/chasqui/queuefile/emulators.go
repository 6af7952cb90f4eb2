package queuefile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/metadata/catalog"
)

// What people have for the emulators of SQS and SNS.
const (
	formElasticMQ = "an ElasticMQ configuration file"
	formSNS       = "a topics file of local-sns, the SNS companion of ElasticMQ"
	formGoAWS     = "a GoAWS configuration file"
	formScript    = "a script"
	formTerraform = "a Terraform file"
	formTemplate  = "a CloudFormation template"
)

// instead says what to do with files that are not read.
var instead = map[string]string{
	formScript:    "run it instead. awslocal and aws use the endpoint in AWS_ENDPOINT_URL",
	formTerraform: "run terraform apply, with chasqui's address in the endpoints block of the AWS provider",
	formTemplate: `declare its queues and topics under "queues:" and "topics:". ` +
		"If the template is deployed, chasqui queue export writes that file",
}

var (
	// elasticMQForm is a line that YAML cannot have.
	elasticMQForm = regexp.MustCompile(`(?m)^\s*(queues\s*[={]|include\s+\S*")`)
	// scriptForm is how the scripts begin that LocalStack runs when it starts, or a command in them.
	scriptForm = regexp.MustCompile(`^#!|(?m)^\s*(awslocal|aws)\s|^[^#\n]*\b(awslocal|aws)\s([-\w:/.=$]+\s+)*(sqs|sns)\s`)
	// terraformForm is a block of Terraform, and templateForm a section of CloudFormation. The file may be no valid
	// YAML.
	terraformForm = regexp.MustCompile(`(?m)^\s*(resource|data|provider|module|variable|output)\s+"[^\n]*\{`)
	templateForm  = regexp.MustCompile(`(?m)^\s*"?(AWSTemplateFormatVersion|Resources)"?\s*:`)
)

// scriptEnds are the ends of the names of scripts.
var scriptEnds = []string{".sh", ".bash", ".zsh", ".ps1", ".bat", ".cmd", ".py"}

// AsConfig returns an error that says what to do with a file of an emulator that was given as one of flags. It is nil
// for other files.
func AsConfig(path string, text []byte) error {
	switch form := formOf(path, text); form {
	case "":
		return nil
	case formScript, formTerraform, formTemplate:
		return errForm(path, form)
	default:
		return fmt.Errorf("%s is %s: give it with --queues", path, form)
	}
}

// formOf returns in words what a file is if it has not our form, and "" otherwise.
func formOf(path string, text []byte) string {
	end := strings.ToLower(filepath.Ext(path))
	switch {
	case end == ".tf" || terraformForm.Match(text):
		return formTerraform
	case end == ".conf" || elasticMQForm.Match(text):
		return formElasticMQ
	case slices.Contains(scriptEnds, end) || scriptForm.Match(text):
		return formScript
	case templateForm.Match(text):
		return formTemplate
	}
	var content map[string]any
	if json.Unmarshal(text, &content) != nil {
		content, _ = cli.ReadYAML(text) // the reader of the form tells the mistakes
	}
	_, isList := content[TopicSection].([]any)
	switch {
	case content["resource"] != nil || content["terraform_version"] != nil:
		return formTerraform
	case content["Resources"] != nil || content["resources"] != nil:
		return formTemplate
	case isList:
		return formSNS
	case isGoAWS(content):
		return formGoAWS
	}
	return ""
}

// errForm says what to do with a file that is not read.
func errForm(path, form string) error {
	return fmt.Errorf("%s is %s, which chasqui cannot read: %s", path, form, instead[form])
}

// snsFile is what local-sns (https://github.com/jameskbride/local-sns) and the older s12v/sns have in db.json.
type snsFile struct {
	Topics        []struct{ Name, ARN string }
	Subscriptions []struct {
		TopicARN               string `json:"topicArn"`
		Endpoint               string
		SubscriptionAttributes map[string]string
	}
}

// readSNS reads topics with their subscriptions. What a topic of SNS does not do is a warning.
func readSNS(path string, text []byte) (*File, error) {
	var content snsFile
	if err := json.Unmarshal(text, &content); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	file, topics := &File{}, map[string]*Topic{}
	in := yamlFile{path, text}
	for _, t := range content.Topics {
		file.addSettingsOfARN(in.position(TopicSection, t.ARN), t.ARN)
		topics[t.Name] = &Topic{Name: t.Name, Attributes: map[string]string{}}
	}
	for _, s := range content.Subscriptions {
		topic := topics[lastPart(s.TopicARN)]
		if topic == nil {
			file.Warnings = append(
				file.Warnings, fmt.Sprintf("%s: %s is subscribed to no topic of the file", path, s.Endpoint),
			)
			continue
		}
		one := Subscription{Subscriber: subscriberIn(s.Endpoint)}
		if one.Subscriber == "" {
			file.Warnings = append(file.Warnings, topic.Name+": "+getsNothing(s.Endpoint))
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(s.SubscriptionAttributes)) {
			switch value := s.SubscriptionAttributes[name]; name {
			case "RawMessageDelivery":
				one.Raw = value == "true"
			case "FilterPolicy":
				one.Filter = value
			case "FilterPolicyScope":
				one.OfBody = value == "MessageBody"
			default:
				subscriber := catalog.RedactURL(one.Subscriber)
				file.Warnings = append(file.Warnings, fmt.Sprintf("%s: %s of %s has no effect", topic.Name, name, subscriber))
			}
		}
		topic.Subscriptions = append(topic.Subscriptions, one)
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		if !topicName.MatchString(name) {
			return nil, fmt.Errorf("%s: %q is not a valid topic name", in.position(TopicSection, name), name)
		}
		file.Topics = append(file.Topics, *topics[name])
	}
	return file, nil
}

// getsNothing says that a subscriber is none here.
func getsNothing(endpoint string) string {
	return catalog.RedactURLs(endpoint) + " receives nothing, because topics deliver only to queues and HTTP servers"
}

// subscriberIn returns the queue or the URL that an address of Apache Camel names, or "" if it is something else.
func subscriberIn(endpoint string) string {
	if strings.HasPrefix(endpoint, "arn:") {
		if parts := strings.Split(endpoint, ":"); len(parts) > 2 && parts[2] == "sqs" {
			return lastPart(endpoint)
		}
		return ""
	}
	address, err := url.Parse(endpoint)
	if err != nil {
		return ""
	}
	switch address.Scheme {
	case "aws-sqs", "aws2-sqs":
		return lastPart(cmp.Or(address.Host, address.Opaque))
	case "http", "https":
		if address.Opaque != "" { // http:host/path
			return address.Scheme + "://" + strings.TrimPrefix(endpoint, address.Scheme+":")
		}
		return endpoint
	}
	return ""
}
