package queues

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"chasqui/cmd/chasqui/cli"
	"chasqui/cmd/chasqui/commands/access"
	"chasqui/cmd/chasqui/queuefile"
	"chasqui/frontend/consequence"
	"chasqui/metadata/catalog"
)

// Start applies a file for a starting server. The file may be older than a change of an operator, and a server cannot
// ask for confirmation. So a start leaves out each difference of an existing queue or topic that has any consequence,
// even if there are no messages at the moment.
//
// All attempts of one start share a Start, so that they can complete what an earlier attempt has created. Its
// unexported methods allow everything if it is nil.
type Start struct {
	// HasAuth says that the server checks access keys. Otherwise no access can have been revoked.
	HasAuth bool
	// Identities returns the users and roles, whose policies may depend on tags. If it is nil, they are assumed to.
	Identities func(context.Context) ([]*catalog.Identity, error)
	// DryRun makes an attempt only find out what is still left out.
	DryRun bool

	// Skipped has what the last complete attempt has left out, and Remaining the part of the file that declares it.
	Skipped   []Skipped
	Remaining *queuefile.File

	newQueues, newTopics map[string]bool // those that were missing at any attempt
	// facts and review belong to the present attempt.
	facts  *access.Facts
	review *consequence.Review
}

// Skipped says which differences of a queue or a topic a start has left out, and why.
type Skipped struct {
	// Subject is "queue" or "topic", and the name.
	Subject string
	Text    string
}

// SkippedFile is the file in the data directory of "chasqui up" that has the text of each Skipped by its subject, in
// JSON. Other servers report these as problems of a host.
const SkippedFile = "skipped-declarations.json"

// apply makes one attempt, and shows what it did.
func (s *Start) apply(ctx context.Context, service *access.Service, g *cli.Global, file *queuefile.File) error {
	if s.newQueues == nil {
		s.newQueues, s.newTopics = map[string]bool{}, map[string]bool{}
	}
	s.facts = service.Connect(0).Facts()
	readsTags := sync.OnceValue(func() bool { return s.userPoliciesReadTags(ctx) })
	s.review = &consequence.Review{
		Service: s.facts, AssumesMessages: true, UserPoliciesReadTags: func(context.Context) bool { return readsTags() },
	}
	mode := applyMode{start: s, dryRun: s.DryRun}
	p, err := prepare(ctx, service, file, mode)
	if err != nil {
		return err
	}
	p.connection.SkipReview() // the changes with consequences are gone
	err = p.apply(ctx, g, service.Output, mode)
	if cli.ExitCode(err, 0) != cli.ExitUnavailable && ctx.Err() == nil {
		s.recordSkipped(p)
	}
	return err
}

func (s *Start) userPoliciesReadTags(ctx context.Context) bool {
	if !s.HasAuth {
		return false
	}
	if s.Identities == nil {
		return true
	}
	identities, err := s.Identities(ctx)
	return err != nil || slices.ContainsFunc(identities, func(i *catalog.Identity) bool {
		return slices.ContainsFunc(slices.Collect(maps.Values(i.Policies)), consequence.ReadsTags)
	})
}

func (s *Start) recordSkipped(p *plan) {
	s.Skipped, s.Remaining = nil, new(queuefile.File)
	record := func(kind string, item *appliedQueue) (isSkipped bool) {
		if len(item.skipped) > 0 {
			text := catalog.RedactURLs(strings.Join(item.skipped, "; "))
			s.Skipped = append(s.Skipped, Skipped{Subject: kind + " " + item.Name, Text: text})
		}
		return len(item.skipped) > 0
	}
	for i := range p.queues {
		if record("queue", &p.queues[i]) {
			s.Remaining.Queues = append(s.Remaining.Queues, p.file.Queues[i])
		}
	}
	for i := range p.topics {
		if record("topic", &p.topics[i]) {
			s.Remaining.Topics = append(s.Remaining.Topics, p.file.Topics[i])
		}
	}
}

// consequences returns those consequences of some changes that matter on this server.
func (s *Start) consequences(ctx context.Context, changes ...consequence.Change) (found []consequence.Consequence) {
	for _, change := range changes {
		found = append(found, s.review.Of(ctx, change)...)
	}
	return slices.DeleteFunc(found, func(c consequence.Consequence) bool { return c.NeedsAuth && !s.HasAuth })
}

// unavailable returns an error if a fact is unknown only because the service did not respond. The start must then try
// again, instead of leaving out a change that may be harmless.
func (s *Start) unavailable() error {
	if s == nil {
		return nil
	}
	return s.facts.Unavailable()
}

func (s *Start) noteNewQueue(name string) {
	if s != nil {
		s.newQueues[name] = true
	}
}

func (s *Start) noteNewTopic(name string) {
	if s != nil {
		s.newTopics[name] = true
	}
}

// withoutNewQueues returns the queues that existed before the start.
func (s *Start) withoutNewQueues(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return s != nil && s.newQueues[name] })
}

// reviewQueues removes the changes with consequences from the queues that existed before the start.
func (s *Start) reviewQueues(ctx context.Context, queues []appliedQueue) error {
	if s == nil {
		return nil
	}
	var planned []consequence.Change
	for i := range queues {
		q := &queues[i]
		if q.State == stateCreate {
			s.noteNewQueue(q.Name)
		}
		// A shorter retention is never applied, so the review must not count on it.
		declared, present := q.left.Attributes[access.RetentionAttribute], q.read[access.RetentionAttribute]
		if q.State == stateCreate || (q.State == stateChange && isLarger(declared, present)) {
			planned = append(planned, q.request())
		}
	}
	s.review.Plan(planned)
	return access.ForEach(ctx, queues, func(ctx context.Context, i int) error {
		q := &queues[i]
		if q.State != stateChange || s.newQueues[q.Name] {
			return nil
		}
		for _, c := range s.consequences(ctx, q.request()) {
			// A setting that has left the file of ElasticMQ is no older than the queue's value.
			if c.Setting != access.RedrivePolicyAttribute || !q.resetsDeadLetter {
				q.leaveOut(c)
			}
		}
		return s.unavailable()
	})
}

// isLarger compares two whole numbers. "" is smaller than all.
func isLarger(a, b string) bool { return len(a) > len(b) || (len(a) == len(b) && a > b) }

// leaveOut removes the setting that has a consequence from the changes of a queue.
func (q *appliedQueue) leaveOut(c consequence.Consequence) {
	what := c.Setting
	key, isTag := strings.CutPrefix(what, consequence.TagSetting(""))
	switch {
	case isTag:
		delete(q.left.Tags, key)
		q.removedTags = slices.DeleteFunc(slices.Clone(q.removedTags), func(removed string) bool { return removed == key })
	case what == access.RedrivePolicyAttribute:
		what, q.left.DeadLetter = queuefile.DeadLetterQueue, nil
	case what == policyAttribute:
		q.granted = false // otherwise dropGrants would set the declared policy
	}
	delete(q.left.Attributes, what)
	if at := slices.IndexFunc(q.Changes, func(d queuefile.Difference) bool { return d.What == what }); at >= 0 {
		q.Changes = slices.Delete(q.Changes, at, at+1)
		q.skip("queue", what, c)
	}
	if len(q.Changes) == 0 {
		q.State = stateKept
	}
}

// skip records that a difference is left out.
func (q *appliedQueue) skip(kind, what string, c consequence.Consequence) {
	q.skipped = append(q.skipped, fmt.Sprintf("%s was not applied: %s", what, c.Text))
	q.warnOfSkipped(kind, what, c)
}

func (q *appliedQueue) warnOfSkipped(kind, what string, c consequence.Consequence) {
	q.warnings = append(q.warnings, fmt.Sprintf("%s %s: %s was not applied: %s. If the file is current, run chasqui "+
		"queue apply", kind, q.Name, what, c.Text))
}

// permits reports whether the changes that end one difference of a topic may be made. For a command, it only collects
// them, because the command asks about all changes at once.
func (m applyMode) permits(ctx context.Context, t *appliedQueue, what string, changes ...consequence.Change) bool {
	found := m.objections(ctx, t, changes)
	if len(found) > 0 {
		t.skip("topic", what, found[0])
		if t.State == stateSame {
			t.State = stateKept
		}
	}
	return len(found) == 0
}

// permitsSecret is permits for a secret that may well be the present one. So it counts as no difference.
func (m applyMode) permitsSecret(ctx context.Context, t *appliedQueue, what string, change consequence.Change) bool {
	found := m.objections(ctx, t, []consequence.Change{change})
	if len(found) > 0 {
		t.warnOfSkipped("topic", what, found[0])
		return false
	}
	t.setsSecret = true
	return true
}

func (m applyMode) objections(ctx context.Context, t *appliedQueue,
	changes []consequence.Change) []consequence.Consequence {
	switch {
	case t.State == stateCreate || t.State == stateCreated:
		return nil
	case m.start == nil:
		t.planned = append(t.planned, changes...)
		return nil
	case m.start.newTopics[t.Name]:
		return nil
	}
	return m.start.consequences(ctx, changes...)
}
