package protocol

// SQS has two wire protocols, JSON and Query (form parameters). To avoid two decoders for each action, messages.go and
// queues.go describe each request once, as a list of parameters:
//
//	var untagQueue = parameters[UntagQueueRequest]{
//		stringParam("QueueUrl", func(q *UntagQueueRequest) *string { return &q.QueueURL }),
//		listParam("TagKeys", "TagKey", func(q *UntagQueueRequest) *[]string { return &q.TagKeys }),
//	}
//
// This file has a constructor for each kind of parameter, such as stringParam and listParam above. A constructor first
// takes the parameter's name. For a list or a map it takes two names, one for JSON and one for Query. Its last argument
// is usually a function that returns the address of the parameter's field in the request. So decoding needs no
// reflection.

// parameter describes one parameter of a request of type T, and decodes it in both protocols.
type parameter[T any] struct {
	// jsonName is the name of the member in the JSON protocol. queryName is the name in the Query protocol, or the first
	// part of the names if the parameter is a list or a map.
	jsonName, queryName string
	// readJSON reads the parameter's value, which is the next value of r.
	readJSON func(r *jsonReader, into *T)
	// readForm reads the parameter from its node in the form. It is called only if the parameter was sent.
	readForm func(r *formReader, node *formNode, into *T)
	// stringField returns the parameter's field. It is set only by stringParam, and is otherwise nil.
	stringField func(*T) *string
}

// parameters describes a request, or an entry of a batch. The JSON decoder searches the list linearly, so the most
// frequent parameters come first.
type parameters[T any] []parameter[T]

// readJSON reads a JSON object. It skips unknown members, because clients may be newer than this server.
func (list parameters[T]) readJSON(r *jsonReader, into *T) {
	for o := r.object(); o.next(); {
		if p := list.findJSON(o.name); p != nil {
			p.readJSON(r, into)
		} else {
			r.skip()
		}
	}
}

// findJSON returns the parameter with this JSON name, or nil.
func (list parameters[T]) findJSON(name []byte) *parameter[T] {
	for i := range list {
		if list[i].jsonName == string(name) {
			return &list[i]
		}
	}
	return nil
}

// readForm reads the form parameters below a node. It ignores unknown parameters, such as those of a signature.
func (list parameters[T]) readForm(r *formReader, node *formNode, into *T) {
	for i := range list {
		p := &list[i]
		if child := node.child(p.queryName); child != nil {
			p.readForm(r, child, into)
		}
		if p.jsonName == p.queryName {
			continue
		}
		// Some clients send a list or a map under its JSON name: AWS's SDK for Java 1 sends Tags.1.Key instead of Tag.1.Key.
		// So look for the JSON name too. Skip it if it has no content: SDKs send an empty list as "Entries=", which would
		// otherwise be read as one empty element.
		if child := node.child(p.jsonName); child != nil && !child.isEmpty() {
			p.readForm(r, child, into)
		}
	}
}

// stringGetter returns a function that gets the string parameter with this JSON name from a decoded request. If the
// list has no such parameter, the function always returns "".
func (list parameters[T]) stringGetter(name string) func(Request) string {
	for _, p := range list {
		if p.jsonName == name {
			return func(request Request) string { return *p.stringField(request.(*T)) }
		}
	}
	return func(Request) string { return "" }
}

// stringParam describes a string parameter for which absent and empty mean the same.
func stringParam[T any](name string, field func(*T) *string) parameter[T] {
	return parameter[T]{
		jsonName:    name,
		queryName:   name,
		readJSON:    func(r *jsonReader, into *T) { r.readString(field(into)) },
		readForm:    func(r *formReader, node *formNode, into *T) { *field(into) = string(r.text(node)) },
		stringField: field,
	}
}

// optionalStringParam describes a string parameter for which absent and empty differ.
func optionalStringParam[T any](name string, field func(*T) *Optional[string]) parameter[T] {
	return parameter[T]{
		jsonName:  name,
		queryName: name,
		readJSON:  func(r *jsonReader, into *T) { r.readOptionalString(field(into)) },
		readForm:  func(r *formReader, node *formNode, into *T) { *field(into) = Some(string(r.text(node))) },
	}
}

// bodyParam describes a parameter that is the body of a message. It is not copied: the field points into the request's
// buffer.
func bodyParam(name string) parameter[OutgoingMessage] {
	return parameter[OutgoingMessage]{
		jsonName:  name,
		queryName: name,
		readJSON:  (*jsonReader).readBody,
		readForm:  func(r *formReader, node *formNode, into *OutgoingMessage) { into.Body = r.lenientText(node) },
	}
}

// intParam describes an optional integer parameter.
func intParam[T any](name string, field func(*T) *Optional[int64]) parameter[T] {
	return parameter[T]{
		jsonName:  name,
		queryName: name,
		readJSON:  func(r *jsonReader, into *T) { r.readInteger(field(into)) },
		readForm:  func(r *formReader, node *formNode, into *T) { r.readInteger(node, field(into)) },
	}
}

// listParam describes a list of strings. The strings are appended to the field, so two parameters may share one field.
func listParam[T any](jsonName, queryName string, field func(*T) *[]string) parameter[T] {
	return parameter[T]{
		jsonName:  jsonName,
		queryName: queryName,
		readJSON:  func(r *jsonReader, into *T) { r.readStrings(field(into)) },
		readForm: func(r *formReader, node *formNode, into *T) {
			for _, element := range r.elements(node) {
				*field(into) = append(*field(into), string(r.text(element)))
			}
		},
	}
}

// mapParam describes a map from strings to strings. keyName is what the Query protocol calls the map's keys: for
// example, it is "Key" for the parameters Tag.1.Key and Tag.1.Value.
func mapParam[T any](jsonName, queryName, keyName string, field func(*T) *[]Pair) parameter[T] {
	return parameter[T]{
		jsonName:  jsonName,
		queryName: queryName,
		readJSON:  func(r *jsonReader, into *T) { r.readPairs(field(into)) },
		readForm:  func(r *formReader, node *formNode, into *T) { r.readPairs(node, keyName, field(into)) },
	}
}

// attributesParam describes a map of message attributes.
func attributesParam[T any](jsonName, queryName string, field func(*T) *[]MessageAttribute) parameter[T] {
	return parameter[T]{
		jsonName:  jsonName,
		queryName: queryName,
		readJSON:  func(r *jsonReader, into *T) { r.readMessageAttributes(field(into)) },
		readForm:  func(r *formReader, node *formNode, into *T) { r.readMessageAttributes(node, field(into)) },
	}
}

// batchEntriesExpected is the capacity that is allocated for the entries of a batch. A valid batch has no more.
const batchEntriesExpected = 10

// entriesParam describes the list of entries of a batch request. entry has the parameters of each entry.
//
// Entries are read leniently: invalid UTF-8 becomes invalidText, so that only its own entry fails, and not the whole
// batch.
func entriesParam[T, Entry any](queryName string, field func(*T) *[]Entry, entry parameters[Entry]) parameter[T] {
	readJSON := func(r *jsonReader, into *T) {
		list := make([]Entry, 0, batchEntriesExpected)
		r.lenient = true
		for a := r.array(); a.next(); {
			list = appendZero(list)
			entry.readJSON(r, &list[len(list)-1])
		}
		r.lenient = false
		*field(into) = list
	}
	readForm := func(r *formReader, node *formNode, into *T) {
		list := make([]Entry, 0, batchEntriesExpected)
		r.lenient = true
		defer func() { r.lenient = false }()
		for i, element := range r.elements(node) {
			if element.children == nil { // older SDKs send an empty list as one entry without any parameters
				r.failMissing(queryName + "." + itoa(i+1) + ".Id")
				return
			}
			list = appendZero(list)
			entry.readForm(r, element, &list[len(list)-1])
		}
		*field(into) = list
	}
	return parameter[T]{jsonName: "Entries", queryName: queryName, readJSON: readJSON, readForm: readForm}
}

// appendZero appends a zero element to a list that was made with the capacity batchEntriesExpected. Within that
// capacity the element is zero already, so it need not be written.
func appendZero[Entry any](list []Entry) []Entry {
	if len(list) < batchEntriesExpected {
		return list[:len(list)+1]
	}
	var zero Entry
	return append(list, zero)
}

// withNested describes a request T that keeps some of its parameters in a nested struct of type Part. For example,
// SendMessageRequest keeps its message in the same struct that SendMessageBatch uses for an entry, so both actions
// share the description of that struct.
//
// partOf returns the nested struct of a request. partParameters describes the nested struct, and ownParameters
// describes the other fields of T.
func withNested[T, Part any](partOf func(*T) *Part, partParameters parameters[Part],
	ownParameters ...parameter[T]) parameters[T] {
	all := parameters[T](ownParameters)
	for _, p := range partParameters {
		all = append(all, parameter[T]{
			jsonName:  p.jsonName,
			queryName: p.queryName,
			readJSON:  func(r *jsonReader, into *T) { p.readJSON(r, partOf(into)) },
			readForm:  func(r *formReader, node *formNode, into *T) { p.readForm(r, node, partOf(into)) },
		})
	}
	return all
}

// withID describes an entry of a batch. An entry has the parameter Id, and the parameters that it shares with the
// action for a single message. The function id returns the field for Id.
func withID[Entry any](id func(*Entry) *string, shared parameters[Entry]) parameters[Entry] {
	return append(parameters[Entry]{stringParam("Id", id)}, shared...)
}
