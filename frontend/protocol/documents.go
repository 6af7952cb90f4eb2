package protocol

import (
	"encoding/xml"
	"fmt"
)

// XML writes answers of the other APIs, whose only protocol is Query. It writes the fields of a Response by their
// names.
type XML struct {
	// Namespace is the XML namespace of the API's documents.
	Namespace string
}

var _ Codec = XML{}

// AppendResponse appends the answer's document. Actions without result have no Result element.
func (x XML) AppendResponse(dst []byte, action *Action, response Response, requestID string) []byte {
	document := struct {
		XMLName   xml.Name
		Result    any
		RequestID string `xml:"ResponseMetadata>RequestId"`
	}{XMLName: xml.Name{Space: x.Namespace, Local: action.Name + "Response"}, RequestID: requestID}
	if !action.Void {
		document.Result = result{action.Name + "Result", response}
	}
	return appendXML(dst, document)
}

// result is an element with a name of its own.
type result struct {
	name    string
	content Response
}

// MarshalXML implements xml.Marshaler.
func (r result) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	start.Name.Local = r.name
	return e.EncodeElement(r.content, start)
}

// AppendFault appends the error document.
func (x XML) AppendFault(dst []byte, fault *Fault, requestID string) []byte {
	return appendXML(dst, struct {
		XMLName   xml.Name
		Type      string `xml:"Error>Type"`
		Code      string `xml:"Error>Code"`
		Message   string `xml:"Error>Message"`
		RequestID string `xml:"RequestId"`
	}{xml.Name{Space: x.Namespace, Local: "ErrorResponse"}, fault.side(), fault.Code, fault.Message, requestID})
}

// ContentType returns the protocol's media type.
func (XML) ContentType() string { return "text/xml" }

// appendXML appends a document. Characters that XML cannot have become U+FFFD.
func appendXML(dst []byte, document any) []byte {
	text, err := xml.Marshal(document)
	if err != nil {
		panic(fmt.Sprintf("protocol: an answer has a type that XML does not know: %v", err))
	}
	return append(dst, text...)
}
