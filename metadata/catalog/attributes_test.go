package catalog_test

import (
	"fmt"
	"reflect"
	"strconv"
	"testing"

	"chasqui/metadata/catalog"
	"chasqui/node/level"
	"chasqui/node/msgpack"

	"github.com/stretchr/testify/require"
)

// give adds an attribute to a patch. Its value is given as text, and its field is found by name.
func give(t require.TestingT, patch *catalog.Patch, name, value string) {
	field := reflect.ValueOf(&patch.Values).Elem().FieldByName(name)
	require.True(t, field.IsValid(), "no attribute %s", name)
	switch field.Kind() {
	case reflect.Int:
		n, err := strconv.Atoi(value)
		require.NoError(t, err)
		field.SetInt(int64(n))
	case reflect.Bool:
		field.SetBool(value == "true")
	default:
		field.SetString(value)
	}
	patch.Given = append(patch.Given, name)
}

func attributeTexts(a catalog.Attributes) []string {
	var texts []string
	for _, name := range catalog.AttributeNames() {
		texts = append(texts, fmt.Sprint(reflect.ValueOf(a).FieldByName(name).Interface()))
	}
	return texts
}

// TestAttributeTable compares the table of attributes with the struct. A field that is missing in the table would be
// lost in every copy.
func TestAttributeTable(t *testing.T) {
	names, kind := catalog.AttributeNames(), reflect.TypeFor[catalog.Attributes]()
	require.Len(t, names, kind.NumField())
	for i, name := range names {
		require.Equal(t, kind.Field(i).Name, name, "the order of both is the same")
		// Give only this attribute another value, and encode and decode the patch. Nothing else may change.
		patch := catalog.Patch{}
		give(t, &patch, name, map[reflect.Kind]string{reflect.Int: "7", reflect.Bool: "true",
			reflect.String: "text"}[kind.Field(i).Type.Kind()])
		var back catalog.Patch
		require.NoError(t, msgpack.Decode(msgpack.Encode(&patch), &back))
		require.Equal(t, patch, back)
		var attributes catalog.Attributes
		require.NoError(t, msgpack.Decode(msgpack.Encode(&patch.Values), &attributes))
		require.Equal(t, patch.Values, attributes)
	}
}

func TestPatchRefusesWhatItCannotStore(t *testing.T) {
	unknown := catalog.Patch{Given: []string{"Colour"}}
	require.ErrorContains(t, unknown.Validate(), `unknown attribute "Colour"`)
	long := catalog.Patch{Given: []string{"Policy"}, Values: catalog.Attributes{Policy: string(make([]byte, 20_000))}}
	require.ErrorContains(t, long.Validate(), "Policy has 20000 bytes")
	long.Given = nil // what is not given is not stored
	require.NoError(t, long.Validate())
}

// A FIFO queue of an earlier version may have several partitions and deduplicate over all message groups. It can still
// be restored from a backup.
func TestOldFIFOQueuesCanBeMadeAgain(t *testing.T) {
	c := catalog.New()
	c.SetLevel(4)
	create := func(name string, attributes catalog.Attributes) *catalog.Result {
		command := catalog.Command{Kind: catalog.KindCreateQueue, Account: "1", Name: name,
			Patch: catalog.Patch{Given: attributes.NamesForCreation(), Values: attributes}}
		return c.Apply(1000, [][]byte{command.Encode()})[0].(*catalog.Result)
	}
	c.Apply(1000, [][]byte{(&catalog.Command{Kind: catalog.KindRegisterHost, Host: catalog.Host{ID: "h", Incarnation: 1,
		Address: "h:1"}}).Encode()})
	c.Apply(1000,
		[][]byte{(&catalog.Command{Kind: catalog.KindAssignSlots, Assignment: catalog.Assignment{{"h"}}}).Encode()})
	attributes := catalog.DefaultAttributes(true)
	attributes.Partitions = 2
	old := create("old.fifo", attributes)
	require.Equal(t, catalog.OK, old.Code)
	c.SetLevel(level.Newest)
	require.Equal(t, catalog.InvalidAttribute, create("new.fifo", old.Queue.Attributes).Code)
	require.Equal(t, catalog.OK, create("new.fifo", old.Queue.CreationAttributes()).Code)
}

func TestARateNeverDeliversMore(t *testing.T) {
	for text, every := range map[string]int64{"14/s": 71_429, "14": 71_429, "100/m": 600_000, "3/h": 1_200_000_000} {
		_, between, ok := catalog.ParseRate(text)
		require.True(t, ok, text)
		require.Equal(t, every, between.Microseconds(), text)
	}
	for _, text := range []string{"", "0/s", "-1/s", "1.5/s", "14/d", "14/", "10001/s", "many"} {
		_, _, ok := catalog.ParseRate(text)
		require.False(t, ok, text)
	}
}
