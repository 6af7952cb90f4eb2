package peek

import (
	"strings"
	"time"

	"chasqui/backend/queue"
)

// Schedules finds the schedules in the partitions of a queue. page returns the next messages, as for Request.After.
func Schedules(partitions int, now time.Time, page func(after map[int]uint64) ([]Message, error)) ([]Schedule, error) {
	schedules, after := []Schedule{}, map[int]uint64{}
	for partition := range partitions {
		after[partition] = queue.BeforeDeferred
	}
	for {
		found, err := page(after)
		if err != nil || len(found) == 0 {
			return schedules, err
		}
		for _, m := range found {
			if after[m.Partition] = m.Seq; m.Seq >= queue.DelayedSegmentBits { // no message on the disk has a schedule
				after[m.Partition] |= queue.SkipDeferredBit
			}
			parts := strings.SplitN(m.Schedule, "; ", 3) // name, cron expression, zone
			if len(parts) < 3 {
				continue
			}
			schedule := Schedule{Name: parts[0], Cron: parts[1], Zone: parts[2], Body: m.Body, ReceiptHandle: m.ReceiptHandle}
			if m.VisibleAt.Sub(now) < queue.LongDelayMsMax*time.Millisecond/2 {
				schedule.Next = &m.VisibleAt
			}
			schedules = append(schedules, schedule)
		}
	}
}

// AsSchedule describes a message that has a Schedule.
func (m *Message) AsSchedule(now time.Time) Schedule {
	schedule := Schedule{Body: m.Body, ReceiptHandle: m.ReceiptHandle}
	name, rest, _ := strings.Cut(m.Schedule, "; ")
	schedule.Name = name
	schedule.Cron, schedule.Zone, _ = strings.Cut(rest, "; ")
	// While its next time is being computed, a schedule has the longest possible delay.
	if m.VisibleAt.Sub(now) < queue.LongDelayMsMax*time.Millisecond/2 {
		schedule.Next = &m.VisibleAt
	}
	return schedule
}
