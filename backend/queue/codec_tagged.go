package queue

import "chasqui/node/msgpack"

// These tables have the tagged fields of the records of this package (see msgpack.Tags).
var (
	settingsTags = msgpack.Tags[Settings]{
		1: msgpack.Tag(func(s *Settings) *bool { return &s.KeepFailuresOnly }, (*msgpack.Fields).Bool),
		2: msgpack.Tag(func(s *Settings) *int64 { return &s.DedupScopeFromMs }, (*msgpack.Fields).Int64),
	}
	commandTags = msgpack.Tags[Command]{
		1: msgpack.Tag(func(c *Command) *bool { return &c.Failed }, (*msgpack.Fields).Bool),
	}
)
