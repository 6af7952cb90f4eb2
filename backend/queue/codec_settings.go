package queue

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"chasqui/node/msgpack"
)

// This file encodes a queue's Settings, for commands and snapshots. The format is one flat msgpack array that has grown
// from release to release. It consists of parts in a fixed order, and a part that is not needed is left out. The array
// has no tags: each valid combination of parts has a different number of values, so the decoder infers the parts from
// the array's length. New fields belong in the last part, which is a map (codec_tagged.go).

// EncodeTo writes the settings as a KindConfigure does.
func (s *Settings) EncodeTo(w *msgpack.Writer) { w.Value(s) }

// DecodeFrom reads what EncodeTo wrote.
func (s *Settings) DecodeFrom(r *msgpack.Reader) { r.Value(s) }

// Two fields of Settings have no value of their own in the format, and are derived from others:
//
//	HasSource         the encoded delay is hasSourceDelayMs, which no real delay can be
//	BelongsToTopic    the name begins with topicPrefix, as in metadata/catalog/topic.go
const (
	hasSourceDelayMs = RetentionMsMax + DelayMsMax
	topicPrefix      = "~"
)

func isTopicName(name string) bool { return strings.HasPrefix(name, topicPrefix) }

// EncodedDelayMs returns the value that encodes both DelayMs and HasSource.
func (s *Settings) EncodedDelayMs() int64 {
	if s.HasSource {
		return hasSourceDelayMs
	}
	return s.DelayMs
}

// setEncodedDelayMs is the inverse of EncodedDelayMs.
func (s *Settings) setEncodedDelayMs(delayMs int64) {
	if delayMs == hasSourceDelayMs {
		s.HasSource = true
	} else {
		s.DelayMs = delayMs
	}
}

// checkEncodable returns an error if the settings would not survive encoding and decoding.
func (s *Settings) checkEncodable() error {
	switch {
	case s.HasSource && s.DelayMs != 0:
		return fmt.Errorf("delay of %d ms in the settings of a queue with a source", s.DelayMs)
	case s.BelongsToTopic != isTopicName(s.Name):
		return fmt.Errorf("settings with the name %q, and BelongsToTopic is %t", s.Name, s.BelongsToTopic)
	}
	return nil
}

// The parts of the encoded settings, in order.
const (
	partFirst = iota
	partRedrive
	partDelay
	partNames
	partLog
	partPlacement
	partFlow
	partKept
	partTagged
)

// settingsParts has the number of values in each part. Version 1 of the format had only partFirst, without its last
// value.
var settingsParts = [...]int{
	partFirst: 5, partRedrive: 4, partDelay: 1, partNames: 3, partLog: 4, partPlacement: 3, partFlow: flowValues,
	partKept: 1, partTagged: 1,
}

// settingsValuesMax is the number of values if all parts are present.
const settingsValuesMax = 28

// partSet says for each part whether it is present.
type partSet = [len(settingsParts)]bool

// partsThrough returns the set of all parts from the first to the given one.
func partsThrough(last int) (has partSet) {
	for part := range last + 1 {
		has[part] = true
	}
	return has
}

// parts returns the parts that are needed to encode the settings. If the settings have a name, all parts before
// partNames are present too. So are all parts before partKept and before partTagged.
func (s *Settings) parts() partSet {
	if settingsTags.AnySet(s) {
		return partsThrough(partTagged)
	}
	if s.KeepDeletedMs != 0 {
		return partsThrough(partKept)
	}
	named := s.Name != ""
	return partSet{
		partFirst:     true,
		partRedrive:   named || s.Redrive.MaxReceives > 0,
		partDelay:     named || s.EncodedDelayMs() != 0,
		partNames:     named,
		partLog:       s.Log.Queue != 0,
		partPlacement: s.PlacementVersion != 0 || s.AsOf != 0 || len(s.SplitFrom) > 0,
		partFlow:      s.Flow != Flow{},
	}
}

// valuesOf returns the total number of values in the given parts.
func valuesOf(has partSet) (n int) {
	for part, present := range has {
		if present {
			n += settingsParts[part]
		}
	}
	return n
}

// partsOf returns the valid combination of parts that has the given number of values, or false if there is none.
// TestSettingsHaveTheirOwnSums checks that there are never two.
func partsOf(values int) (has partSet, ok bool) {
	// Try all subsets of the optional parts. Bit i of subset stands for part i+1.
	for subset := range 1 << (len(settingsParts) - 1) {
		has[partFirst] = true
		for part := 1; part < len(has); part++ {
			has[part] = subset&(1<<(part-1)) != 0
		}
		if validParts(has) && valuesOf(has) == values {
			return has, true
		}
	}
	return has, false
}

// validParts reports whether settings can have this combination of parts. Settings with a name have all parts before
// partNames. Settings without a name come from an older release, and have no part after partNames.
func validParts(has partSet) bool {
	if has[partTagged] {
		return has == partsThrough(partTagged)
	}
	if has[partKept] {
		return has == partsThrough(partKept)
	}
	if has[partNames] {
		return has[partRedrive] && has[partDelay]
	}
	return !has[partLog] && !has[partPlacement] && !has[partFlow]
}

// Fields implements msgpack.Record: it writes or reads the settings, depending on the direction of f.
func (s *Settings) Fields(f *msgpack.Fields) {
	has := s.parts()
	values := f.Len(valuesOf(has), settingsValuesMax)  // writes the array's length, or reads it
	isVersion1 := values == settingsParts[partFirst]-1 // it has only partFirst, without Delivery
	if f.Reads() {
		*s = Settings{}
		has = partSet{partFirst: true}
		if !isVersion1 {
			var ok bool
			has, ok = partsOf(values)
			if !ok {
				f.Fail(fmt.Errorf("settings with %d values", values))
			}
		}
	}

	f.Uint64(&s.Version)
	f.Bool(&s.FIFO)
	f.Int64(&s.RetentionMs)
	f.Bool(&s.DedupPerGroup)
	if !isVersion1 {
		f.Number(&s.Delivery, math.MaxUint8)
	}
	if has[partRedrive] {
		f.Number(&s.Redrive.MaxReceives, math.MaxUint32)
		s.Redrive.Target.fields(f)
		f.String(&s.Redrive.SourceARN, NameBytesMax)
	}
	if has[partDelay] {
		delayMs := s.EncodedDelayMs()
		f.Int64(&delayMs)
		if f.Reads() {
			s.setEncodedDelayMs(delayMs)
		}
	}
	if has[partNames] {
		f.String(&s.Account, NameBytesMax)
		f.String(&s.Name, NameBytesMax)
		f.Number(&s.Partitions, math.MaxUint16)
		if f.Reads() {
			s.BelongsToTopic = isTopicName(s.Name)
		}
	}
	if has[partLog] {
		f.Uint64(&s.Log.Queue)
		f.Int64(&s.Log.StartMs)
		f.Int64(&s.Log.RetentionMs)
		f.Int64(&s.Log.RetentionBytes)
	}
	if has[partPlacement] {
		f.Uint64(&s.PlacementVersion)
		f.Uint64(&s.AsOf)
		f.List(&s.SplitFrom, int(s.Partitions), func(f *msgpack.Fields, parent *uint16) {
			f.Number(parent, math.MaxUint16)
		})
	}
	if has[partFlow] {
		s.Flow.fields(f)
	}
	if has[partKept] {
		f.Int64(&s.KeepDeletedMs)
	}
	if has[partTagged] {
		f.Tagged(settingsTags, s)
	}

	// Reject a part that the encoder would have left out, so that equal settings always have equal bytes.
	if f.Reads() && s.parts() != has {
		f.Fail(errors.New("settings with an empty part"))
	}
}
