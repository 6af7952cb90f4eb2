package catalog

// A shorter retention deletes messages as permanently as a purge does. So deletion protection rejects it too, however
// old the messages are: those that are young enough now would expire a moment later.

// ShortenedBy returns the name of an attribute with which next keeps fewer messages than a does, or "".
func (a *Attributes) ShortenedBy(next *Attributes) string {
	if next.MessageRetentionPeriod < a.MessageRetentionPeriod {
		return attributeNameRetention
	}
	if next.KeepDeleted < a.KeepDeleted {
		return attributeNameKeepDeleted
	}
	return a.logShortenedBy(next)
}

// logShortenedBy is ShortenedBy for the messages that a log keeps for its consumer groups.
func (a *Attributes) logShortenedBy(next *Attributes) string {
	hasLowerLimit := next.LogBytes() != 0 && (a.LogBytes() == 0 || next.LogBytes() < a.LogBytes())
	isShorter := next.LogSeconds() < a.LogSeconds()
	switch {
	case a.Retention != RetainLog:
		return ""
	case isShorter && a.RetentionPeriod == 0 && next.RetentionPeriod == 0:
		return attributeNameRetention
	case isShorter:
		return "RetentionPeriod"
	case hasLowerLimit:
		return "RetentionBytes"
	}
	return ""
}

// checkProtectedRetention returns a rejection if the attributes in next would delete protected messages, or nil. A
// command may turn off the protection and shorten the retention at once.
func (c *Catalog) checkProtectedRetention(q *Queue, next *Attributes) *Result {
	if c.old.unprotectedRetention || q.Restoring {
		return nil
	}
	reject := func(attribute, protected string) *Result {
		return &Result{Code: InvalidAttribute, Attribute: attribute, Detail: "a shorter retention deletes messages, and " +
			protected + " is protected against deletion. Set its ChasquiDeletionProtection to false first"}
	}
	if name := q.Attributes.ShortenedBy(next); name != "" && q.Attributes.DeletionProtection && next.DeletionProtection {
		return reject(name, "the queue")
	}
	if name := q.Attributes.logShortenedBy(next); name != "" {
		for _, groupName := range c.consumerGroups[q.ID] { // their unread messages are in the log
			if group, ok := c.Queue(q.Account, groupName); ok && group.Attributes.DeletionProtection {
				return reject(name, "the consumer group "+groupName)
			}
		}
	}
	return nil
}
