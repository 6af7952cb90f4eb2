package queues

// level12NoKey is the Trouble with which a frontend of level 12 reports queueSource.NoKey. Delete this file when
// level 12 is no longer supported.
const level12NoKey = "set ChasquiSourceKey: messages cannot be imported without an access key for the source"
