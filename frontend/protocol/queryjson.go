package protocol

import "cmp"

// QueryJSON answers requests in the Query protocol with JSON. The format follows the service's first JSON responses,
// not the JSON protocol: members without a value are null, and maps are lists of names and values.
type QueryJSON struct{}

var _ Codec = QueryJSON{}

// AppendResponse appends the answer as one object, with the elements of the XML document around it.
func (QueryJSON) AppendResponse(dst []byte, action *Action, response Response, requestID string) []byte {
	w := queryJSONWriter{jsonWriter{dst: dst}}
	w.open('{')
	w.key(action.Name + "Response")
	w.open('{')
	if !action.Void {
		w.key(action.Name + "Result")
		w.open('{')
		response.write(&w)
		w.close('}')
	}
	w.key("ResponseMetadata")
	w.open('{')
	w.text("RequestId", requestID)
	w.close('}')
	w.close('}')
	w.close('}')
	return w.dst
}

// AppendFault appends the error.
func (QueryJSON) AppendFault(dst []byte, fault *Fault, requestID string) []byte {
	if fault.Type == unknownOperation {
		return Query{}.AppendFault(dst, fault, requestID)
	}
	w := jsonWriter{dst: dst}
	w.open('{')
	w.key("Error")
	w.open('{')
	w.text("Code", fault.Code)
	w.text("Message", fault.queryMessage())
	w.text("Type", fault.side())
	w.close('}')
	w.text("RequestId", requestID)
	w.close('}')
	return w.dst
}

// ContentType returns the media type of the answer.
func (QueryJSON) ContentType() string { return "application/json" }

// queryJSONWriter is a jsonWriter for QueryJSON.
type queryJSONWriter struct{ jsonWriter }

var _ answerWriter = (*queryJSONWriter)(nil)

// queryJSONNames are the lists that begin with a small letter.
var queryJSONNames = map[string]string{"Messages": "messages", "QueueUrls": "queueUrls"}

// none writes null.
func (w *queryJSONWriter) none(name string) {
	w.key(cmp.Or(queryJSONNames[name], name))
	w.dst = append(w.dst, "null"...)
	w.comma = true
}

func (w *queryJSONWriter) texts(name, query string, values []string) {
	if len(values) == 0 {
		w.none(name)
		return
	}
	w.requiredTexts(cmp.Or(queryJSONNames[name], name), query, values)
}

func (w *queryJSONWriter) beginList(name, query string) {
	w.jsonWriter.beginList(cmp.Or(queryJSONNames[name], name), query)
}

// pairs writes a list of objects with a key and a value.
func (w *queryJSONWriter) pairs(name, _, key string, pairs []Pair) {
	if len(pairs) == 0 {
		w.none(name)
		return
	}
	w.key(name)
	w.open('[')
	for _, pair := range pairs {
		w.open('{')
		w.text(key, pair.Name)
		w.text("Value", pair.Value)
		w.close('}')
	}
	w.close(']')
}

// messageAttributes writes a list of objects with a name and a value.
func (w *queryJSONWriter) messageAttributes(attributes []MessageAttribute) {
	if len(attributes) == 0 {
		w.none("MessageAttributes")
		return
	}
	w.key("MessageAttributes")
	w.open('[')
	for i := range attributes {
		w.open('{')
		w.text("Name", attributes[i].Name)
		w.key("Value")
		w.attributeValue(&attributes[i])
		w.close('}')
	}
	w.close(']')
}
