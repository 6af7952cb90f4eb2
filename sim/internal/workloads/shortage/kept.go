package shortage

import (
	"encoding/json"
	"slices"
	"time"

	"chasqui/sim/internal/cluster"
	"chasqui/sim/internal/harness"
	"chasqui/sim/scenario"
	"chasqui/sim/workload"
)

// This file lets the deleted messages that a queue keeps run short of disk space (docs/deleted-messages.md):
//
//	a purge    one disk is full    all disks shrink until    messages flow    all kept messages
//	           for a while         some are erased           through          are replayed
//	---------|-------------------|-------------------------|----------------|------------------->

// ruleKeptSurvive: a shortage of disk space erases only the kept messages whose space is needed, none that a replay has
// selected, and never lets them cause the rejection of a send.
const ruleKeptSurvive = "kept-survive"

const (
	// The purge has keptMessages of keptBodyBytes. A request has keptBatch of them.
	keptMessages, keptBodyBytes, keptBatch = 128, 64 << 10, 2
	keptBytes                              = keptMessages * keptBodyBytes
	// flowBytes is the size of the flow, and the headroom at its beginning. A quarter of the capacity must hold the 4 MiB
	// and more that a journal does not release even on a low disk.
	flowBytes = 20 << 20
	// keptPause limits the flow and the replay to a rate that is small beside the few MiB that the disks have left.
	keptPause = 250 * time.Millisecond
	// reactionTime is how long the hosts get to erase messages, if they are going to.
	reactionTime = 12 * time.Second
	// releaseTime is how long a host gets to release space. It ignores a shortage of three times that.
	releaseTime = 1200 * time.Millisecond
	// The disks shrink by shrinkBytes every shrinkPause.
	shrinkBytes, shrinkPause = 512 << 10, 2 * time.Second
	// journalSegmentMax is the largest Topology.SegmentBytes whose files are small beside keptBytes.
	journalSegmentMax = 1 << 20
)

// keptQueue is the client of a queue that keeps its deleted messages.
type keptQueue struct {
	*queue
	// holders are the hosts that store its only partition.
	holders []*cluster.Member
}

// PressKept is a finale. It does nothing unless the cluster is healthy and quiet, and has plenty of memory.
func PressKept(b harness.Base) error {
	t := &b.Scenario.Topology
	w := &Shortage{Base: b, keys: map[string]*workload.Key{}}
	isDown := func(m *cluster.Member) bool { return !m.Host.Running() }
	isQuiet := !t.Migrates() && w.Scenario.BackupSchedule == nil && !w.Cluster.Disturbed(w.World.Now(), w.World.Now())
	isHealthy := w.Cluster.Ailment() == "" && !slices.ContainsFunc(w.Cluster.Present(scenario.RoleBackend), isDown)
	if t.MaxMemory > 0 || t.SegmentBytes > journalSegmentMax || !isQuiet || !isHealthy || !w.Clients.Drained() {
		return nil
	}
	if err := w.Cluster.Versions.CompleteUpgrade(); err != nil {
		return err
	}
	return w.Do(ruleKeptSurvive, "kept-pressure", shortageTime, func() {
		if t.Protected {
			w.keys[firstAccount] = w.Cluster.AccountKey(w.Operator, firstAccount)
		}
		q := &keptQueue{
			queue: w.createIn(firstAccount, ruleKeptSurvive, "kept", "ChasquiKeepDeleted", "86400", "ChasquiPartitions", "1"),
		}
		defer w.Cluster.BeginDisturbance()()
		for _, step := range []func(){q.fillAndPurge, q.fillOneDisk, q.shrinkDisks, q.flow, q.replay} {
			if !w.failed() {
				step()
			}
		}
		q.cleanUp()
	}, nil)
}

// sendBatch sends one request, which must be accepted.
func (q *keptQueue) sendBatch() {
	var batch []entry
	for range keptBatch {
		batch = append(batch, q.newEntry(keptBodyBytes))
	}
	if err := q.offer(batch); err != nil {
		q.violate(ruleKeptSurvive, "%s rejects a send, although only its kept messages fill the disks: %v", q.url, err)
	}
}

func (q *keptQueue) fillAndPurge() {
	hosts := q.Cluster.Present(scenario.RoleBackend)
	before := make([]int64, len(hosts))
	for i, m := range hosts {
		before[i] = m.Disk.Written().Data
	}
	for range keptMessages / keptBatch {
		q.sendBatch()
	}
	q.must("PurgeQueue", object{"QueueUrl": q.url}, nil)
	for _, m := range q.sent {
		m.deleted = true
	}
	q.Operator.Sleep(reactionTime)
	for i, m := range hosts {
		if m.Disk.Written().Data-before[i] >= keptBytes {
			q.holders = append(q.holders, m)
		}
	}
}

// fillOneDisk fills a disk without which the queue still has a quorum.
func (q *keptQueue) fillOneDisk() {
	if len(q.holders) < 3 {
		return
	}
	full := q.holders[0]
	q.tell("a file fills the disk of %s", full.Spec.Name)
	before := q.scanKept()
	for range 2 { // the second time takes the space that the journal has released
		full.Disk.Full(q.Scenario.Topology.SegmentBytes)
		q.Operator.Sleep(releaseTime)
	}
	q.Operator.Sleep(reactionTime)
	full.Disk.NotFull()
	q.Operator.Sleep(reactionTime)
	if after := q.scanKept(); len(after) < len(before) {
		q.violate(ruleKeptSurvive, "only the disk of %s was full, for seconds, but %d of %d kept messages were erased",
			full.Spec.Name, len(before)-len(after), len(before))
	}
}

// leaveHeadroom fills the disks until they are so many bytes from being low on space.
func (q *keptQueue) leaveHeadroom(bytes int64) {
	// A disk is low with less than twice this. Its host then releases old snapshots and segments of the journal, in
	// several steps. Only afterwards does the same free space mean the same capacity on all hosts.
	needed := 2*q.Scenario.Topology.SegmentBytes + 1<<20
	low := 3 * needed / 2
	for _, free := range []int64{low, low, low, 2*needed + bytes} {
		for _, m := range q.holders {
			m.Disk.Full(free)
		}
		q.Operator.Sleep(releaseTime)
	}
}

// shrinkDisks takes disk space away in small steps, until the first kept messages are erased.
func (q *keptQueue) shrinkDisks() {
	q.tell("files slowly fill the disks of %d hosts", len(q.holders))
	before := len(q.scanKept())
	q.leaveHeadroom(keptBytes * 2 / 3)
	for !q.failed() && len(q.scanKept()) == before {
		for _, m := range q.holders {
			m.Disk.Shrink(shrinkBytes)
		}
		q.Operator.Sleep(shrinkPause)
	}
	q.Operator.Sleep(reactionTime)
	if after := len(q.scanKept()); after < before/3 {
		q.violate(ruleKeptSurvive, "the disks are a little short of space, but %d of %d purged messages were erased",
			before-after, before)
	}
}

// flow sends and deletes messages, which displace the kept ones.
func (q *keptQueue) flow() {
	q.tell("messages flow through the queue")
	q.leaveHeadroom(flowBytes)
	for range flowBytes / keptBodyBytes / keptBatch {
		q.sendBatch()
		q.drain()
		q.Operator.Sleep(keptPause)
	}
	q.Operator.Sleep(reactionTime)
}

// replay sends all kept messages back without a consumer. It may have to stop, but must lose none.
func (q *keptQueue) replay() {
	selected := q.scanKept()
	q.tell("an operator replays %d messages", len(selected))
	for batch := range slices.Chunk(selected, keptBatch) {
		var addresses []string
		for _, m := range batch {
			addresses = append(addresses, m.Address)
		}
		take := object{"action": "move", "state": "deleted", "addresses": addresses}
		if q.inspect("ChasquiTakeMessages", take, new(struct{})) != nil {
			break
		}
		q.Operator.Sleep(keptPause)
	}
	q.Operator.Sleep(reactionTime)

	left := slices.Concat(q.scanKept(), q.scan(object{}))
	lost := slices.DeleteFunc(slices.Clone(selected), func(m scanned) bool {
		return slices.ContainsFunc(left, func(other scanned) bool { return other.ID == m.ID })
	})
	if len(lost) > 0 {
		q.violate(ruleKeptSurvive, "a replay has selected %d messages, of which %d are neither back nor kept, such as %s",
			len(selected), len(lost), lost[0].ID)
	}
}

// cleanUp leaves whole disks and an empty queue to the next finale.
func (q *keptQueue) cleanUp() {
	for _, m := range q.holders {
		m.Disk.NotFull()
	}
	q.must("SetQueueAttributes", object{"QueueUrl": q.url, "Attributes": object{"ChasquiKeepDeleted": "0"}}, nil)
	q.must("PurgeQueue", object{"QueueUrl": q.url}, nil)
	q.Operator.Sleep(reactionTime)
}

type scanned struct{ ID, Address string }

func (q *keptQueue) scanKept() []scanned {
	q.Checked[ruleKeptSurvive]++
	return q.scan(object{"state": "deleted"})
}

// scan returns the messages that meet the conditions in request, without their bodies.
func (q *keptQueue) scan(request object) (found []scanned) {
	request["limit"] = 2 * keptMessages
	request["brief"] = true
	for done := false; !done && !q.failed(); {
		var page struct {
			Messages []scanned
			Cursor   string
			Done     bool
		}
		q.retry(func() error { return q.inspect("ChasquiScanMessages", request, &page) })
		found = append(found, page.Messages...)
		request["cursor"] = page.Cursor
		done = page.Done
	}
	return found
}

// inspect calls one of the actions that carry JSON documents.
func (q *keptQueue) inspect(action string, request object, result any) error {
	document, err := json.Marshal(request)
	if err != nil {
		return err
	}
	var response struct{ Result string }
	if err := q.call(action, object{"QueueUrl": q.url, "Request": string(document)}, &response); err != nil {
		return err
	}
	return json.Unmarshal([]byte(response.Result), result)
}
