package queue

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"chasqui/node/msgpack"
)

// This file encodes the positional values of a queue's Settings, for commands and snapshots. It is frozen, like
// codec_forms.go. A new field is a row in settingsTags.

// Two fields of Settings have no value of their own in the format, and are derived from others:
//
//	HasSource         the encoded delay is hasSourceDelayMs, which no real delay can be
//	BelongsToTopic    the name begins with topicPrefix, as in metadata/catalog/topic.go
const (
	hasSourceDelayMs = RetentionMsMax + DelayMsMax
	topicPrefix      = "~"
)

func isTopicName(name string) bool { return strings.HasPrefix(name, topicPrefix) }

// encodedDelayMs returns the value that encodes both DelayMs and HasSource.
func (s *Settings) encodedDelayMs() int64 {
	if s.HasSource {
		return hasSourceDelayMs
	}
	return s.DelayMs
}

// setEncodedDelayMs is the inverse of encodedDelayMs.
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

// version1SettingsValues is the length of the settings in version 1 of the format, which ended before Delivery.
const version1SettingsValues = 4

// Fields implements msgpack.Record: it writes or reads the settings, depending on the direction of f.
func (s *Settings) Fields(f *msgpack.Fields) {
	if f.Reads() {
		*s = Settings{}
	}
	values := f.Len(s.form().values, settingsForms.valuesMax()) // writes the array's length, or reads it
	f.Uint64(&s.Version)
	f.Bool(&s.FIFO)
	f.Int64(&s.RetentionMs)
	f.Bool(&s.DedupPerGroup)
	if values == version1SettingsValues {
		return
	}
	f.Number(&s.Delivery, math.MaxUint8)

	form, ok := settingsForms.ofLength(values)
	if !ok {
		f.Fail(fmt.Errorf("settings with %d values", values))
	}
	if form.has(withRedrive) {
		f.Number(&s.Redrive.MaxReceives, math.MaxUint32)
		s.Redrive.Target.fields(f)
		f.String(&s.Redrive.SourceARN, NameBytesMax)
	}
	if form.has(withDelay) {
		delayMs := s.encodedDelayMs()
		f.Int64(&delayMs)
		if f.Reads() {
			s.setEncodedDelayMs(delayMs)
		}
	}
	if form.has(withNames) {
		f.String(&s.Account, NameBytesMax)
		f.String(&s.Name, NameBytesMax)
		f.Number(&s.Partitions, math.MaxUint16)
		if f.Reads() {
			s.BelongsToTopic = isTopicName(s.Name)
		}
	}
	if form.has(withLog) {
		f.Uint64(&s.Log.Queue)
		f.Int64(&s.Log.StartMs)
		f.Int64(&s.Log.RetentionMs)
		f.Int64(&s.Log.RetentionBytes)
	}
	if form.has(withPlacement) {
		f.Uint64(&s.PlacementVersion)
		f.Uint64(&s.AsOf)
		f.List(&s.SplitFrom, int(s.Partitions), func(f *msgpack.Fields, parent *uint16) {
			f.Number(parent, math.MaxUint16)
		})
	}
	if form.has(withFlow) {
		s.Flow.fields(f)
	}
	if form.has(withKept) {
		f.Int64(&s.KeepDeletedMs)
	}
	if form.has(withTags) {
		f.Tagged(settingsTags, s)
	}

	// Reject a section that the encoder would have left out, so that equal settings always have equal bytes. The releases
	// that sent no name knew none of the sections from there to the flow.
	lacksName := s.Name == "" && form.has(withNames) && !form.has(withKept)
	if f.Reads() && (form != s.form() || lacksName) {
		f.Fail(errors.New("settings with an empty section"))
	}
}
