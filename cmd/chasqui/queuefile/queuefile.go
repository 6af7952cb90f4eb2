// Package queuefile reads files that declare queues. It supports these formats, and converts each to a list of [Queue]:
//
//   - chasqui's own YAML format, which also has topics, users and roles, and whose queues and topics can appear in its
//     configuration file ([Declared])
//   - the configuration file of ElasticMQ, and the accompanying file of SNS topics
//   - the configuration file of GoAWS
//
// The package validates as much as it can without a server, so that mistakes are found before anything changes.
// Attributes that a declaration does not mention keep their values: [Queue.Differences] compares only the declared
// ones.
package queuefile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/queuefile/hocon"
)

// Queue is a declared queue.
type Queue struct {
	Name string
	// Attributes are as the SQS API takes them. RedrivePolicy is not among them.
	Attributes map[string]string
	Tags       map[string]string
	// DeadLetter is nil if nothing is said about it.
	DeadLetter *DeadLetter
	// Source is empty unless the queue is declared only as the dead-letter queue of this one.
	Source string
	// Retention applies if Attributes has no MessageRetentionPeriod.
	Retention Retention
	// Previous is nil, unless the settings that only this earlier declaration has shall be reset.
	Previous *Queue

	// hasStandardDeadLetters says that this FIFO queue has a standard dead-letter queue, which only --compat accepts.
	hasStandardDeadLetters bool
}

// File is what a file declares.
type File struct {
	// Queues are sorted by name. Each dead-letter queue is among them.
	Queues []Queue
	// Topics are sorted by name, if one file declares them.
	Topics []Topic
	// Identities are the users and roles.
	Identities []Identity
	// Warnings say what the file asks for and does not get. Each is a sentence without a full stop.
	Warnings []string
	// Settings are about the server. Whoever applies the file must honor them, or report [File.UnusedSettings].
	Settings []Setting
	// Forwards are the settings copyTo and moveTo of ElasticMQ. Warnings has them too.
	Forwards []Forward

	others []otherSection
}

// Read reads the text of a file. path says in which form it is, unless the text does, and where included files are.
// The caller must then call [File.CheckOtherSections].
func Read(path string, text []byte, source hocon.Source) (file *File, err error) {
	switch form := formOf(path, text); form {
	case formElasticMQ:
		file, err = readElasticMQ(path, text, source, false)
	case formSNS:
		file, err = readSNS(path, text)
	case formGoAWS:
		file, err = readGoAWS(path, text)
	case formScript, formTerraform, formTemplate:
		return nil, errForm(path, form)
	default:
		file, err = readSections(path, text)
	}
	return file, cli.ExplainPasted(text, err)
}

// Join returns what several files declare together.
func Join(files []*File) (*File, error) {
	all := &File{}
	for _, file := range files {
		all.Warnings = append(all.Warnings, file.Warnings...)
		all.Settings = append(all.Settings, file.Settings...)
		all.Forwards = append(all.Forwards, file.Forwards...)
		all.Topics = append(all.Topics, file.Topics...)
		all.Identities = append(all.Identities, file.Identities...)
		for _, q := range file.Queues {
			if q.Source == "" { // another file may declare it
				all.Queues = append(all.Queues, q)
			}
		}
	}
	return all, cmp.Or(all.complete(), checkIdentities(all.Identities))
}

// Section is the name below which a file declares its queues.
const Section = "queues"

// queueName is what SQS accepts.
var queueName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,80}$`)

// accountNumber is what AWS and chasqui accept as an account.
var accountNumber = regexp.MustCompile(`^[0-9]{12}$`)

const fifoEnd = ".fifo"

// isFIFO reports whether a queue of this name is a FIFO queue.
func isFIFO(name string) bool { return strings.HasSuffix(name, fifoEnd) }

// Declared reads queues in our form: a map of YAML from names to what is declared.
func Declared(value any) (*File, error) {
	queues, isMap := value.(map[string]any)
	if !isMap {
		return nil, errors.New("expected a mapping from queue names to settings, such as orders: {visibilityTimeout: 60s}")
	}
	declared, err := readEach(queues, declaredQueue)
	if err != nil {
		return nil, err
	}
	file := &File{Queues: declared}
	return file, file.complete()
}

// declaredQueue reads one queue in our form.
func declaredQueue(name string, value any) (*Queue, error) {
	settings, isMap := value.(map[string]any)
	if !isMap && value != nil {
		return nil, fmt.Errorf("%v is not a setting: write one on each line, such as visibilityTimeout: 60s", value)
	}
	q := &Queue{Name: name, Attributes: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		var err error
		attributes, twice := len(q.Attributes), false
		switch key {
		case "tags":
			q.Tags, err = tags(settings[key])
		case "dlq":
			twice = q.DeadLetter != nil
			q.DeadLetter, err = declaredDeadLetter(settings[key])
		case "RedrivePolicy", "redrivePolicy":
			twice = q.DeadLetter != nil
			q.DeadLetter, err = redrivePolicy(settings[key])
		default:
			err = q.set(key, settings[key])
			twice = len(q.Attributes) == attributes
		}
		if err == nil && twice {
			err = errors.New("this setting is given twice, under two names")
		}
		if err != nil {
			return nil, below(key, err)
		}
	}
	return q, nil
}

var errNoValue = errors.New("the value is missing")

// tags reads the tags of a queue. A number would lose the form in which it was written.
func tags(value any) (map[string]string, error) {
	given, isMap := value.(map[string]any)
	if !isMap {
		return nil, errors.New("write one tag on each line, such as team: blue")
	}
	read := map[string]string{}
	for key, value := range given {
		text, isText := value.(string)
		if value == nil {
			return nil, below(key, errNoValue)
		}
		if !isText {
			return nil, below(key, errors.New("the value of a tag must be a string: put it in quotes"))
		}
		read[key] = text
	}
	return read, nil
}

// CheckName returns an error if no queue can have the name.
func CheckName(name string) error {
	if !queueName.MatchString(strings.TrimSuffix(name, fifoEnd)) {
		return fmt.Errorf("%q is not a valid queue name: use up to 80 letters, digits, hyphens and underscores, "+
			"optionally ending in .fifo", name)
	}
	return nil
}

// complete checks how queues fit together, and adds dead-letter queues that are not declared themselves.
func (f *File) complete() error {
	names := make(map[string]bool, len(f.Queues))
	for i := range f.Queues {
		names[f.Queues[i].Name] = true
	}
	for i := 0; i < len(f.Queues); i++ { // which grows
		q := &f.Queues[i]
		if err := CheckName(q.Name); err != nil {
			return cli.AtKey(cmp.Or(q.Source, q.Name), err)
		}
		if err := q.check(); err != nil {
			return below(q.Name, err)
		}
		if d := q.DeadLetter; d != nil && d.Name != "" && !names[d.Name] {
			names[d.Name] = true
			f.Queues = append(f.Queues, Queue{Name: d.Name, Source: q.Name})
		}
	}
	slices.SortFunc(f.Queues, func(a, b Queue) int { return strings.Compare(a.Name, b.Name) })
	for i := 1; i < len(f.Queues); i++ {
		if name := f.Queues[i].Name; name == f.Queues[i-1].Name {
			return below(name, errors.New("the queue is declared twice"))
		}
	}
	return nil
}

// check returns an error if a queue cannot be as it is declared, whatever else there is.
func (q *Queue) check() error {
	fifo := isFIFO(q.Name)
	for name := range q.Attributes {
		if row, _ := attributeNamed(name); row.FIFOOnly() && !fifo {
			return fmt.Errorf("%s: only FIFO queues have this attribute, and their names end in .fifo", name)
		}
	}
	d := q.DeadLetter
	switch {
	case d == nil || d.Name == "":
	case d.MaxReceives < 1 || d.MaxReceives > receivesMax:
		return fmt.Errorf("a message can go to a dead-letter queue after 1 to %d receives, not after %d", receivesMax,
			d.MaxReceives)
	case isFIFO(d.Name) != fifo && !q.hasStandardDeadLetters:
		return fmt.Errorf("a FIFO queue needs a FIFO queue as its dead-letter queue, and a standard queue a standard one: "+
			"%s is of the other kind", d.Name)
	}
	return nil
}

// readEach reads the entries of a mapping in the order of their names. An error names its entry.
func readEach[T any](entries map[string]any, read func(name string, value any) (*T, error)) (all []T, err error) {
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		one, err := read(name, entries[name])
		if err != nil {
			return nil, below(name, err)
		}
		all = append(all, *one)
	}
	return all, nil
}
