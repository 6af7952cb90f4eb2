// Package partitions routes requests to the partitions of a queue: it chooses the right ones, tells them the queue's
// settings, and sends requests to several at the same time. Frontends use it, and so do administrators' commands and
// slots that move messages to other queues.
//
// The catalog's record of a queue names the slot of each partition. A caller may hold an old record. Every command
// therefore carries the version of the settings that its sender knows, and a partition with another version refuses
// it. [Client] then updates the older side, and sends the command again.
//
// Sometimes only some partitions of a queue can execute their part of a request. The error then contains
// [ErrPartial], so that no caller believes that nothing was done.
package partitions
