package protocol

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALargeEscapedBodyIsKeptAsItWasSent(t *testing.T) {
	escaped := strings.Repeat(`{\"caf\u00e9\/\":\"some text between the escapes\"}\n`, 400)
	literals := []struct {
		text   string
		isKept bool
	}{
		{strings.Repeat("plain", 1000), false},
		{escaped, true},
		{`a \"short\" one`, false},
		{strings.Repeat(`\u4e16`, 1000), false},
		{escaped + "again", true},
	}
	var entries []string
	for i, literal := range literals {
		entries = append(entries, fmt.Sprintf(`{"Id":"\u0061%d","MessageBody" : "%s" }`, i, literal.text))
	}
	action, _ := ActionNamed("SendMessageBatch")
	request, err := JSON{}.Decode(action, []byte(`{"Entries":[`+strings.Join(entries, ",")+`]}`))
	require.NoError(t, err)

	receive, _ := ActionNamed("ReceiveMessage")
	for i, m := range request.(*SendMessageBatchRequest).Entries {
		require.Equal(t, literals[i].isKept, m.BodyJSON != nil, i)
		if m.BodyJSON == nil {
			continue
		}
		response := &ReceiveMessageResponse{Messages: []ReceivedMessage{{BodyJSON: m.BodyJSON}}}
		var decoded struct{ Messages []struct{ Body string } }
		require.NoError(t, json.Unmarshal(JSON{}.AppendResponse(nil, receive, response, ""), &decoded))
		require.Equal(t, string(m.Body), decoded.Messages[0].Body)
		body, err := UnescapeBody(m.BodyJSON)
		require.NoError(t, err)
		require.Equal(t, m.Body, body)
	}
}

func TestUnescapeBodyRejectsWhatIsNotOneString(t *testing.T) {
	for _, text := range []string{``, `x`, `"open`, `"a""b"`, `"\x"`} {
		_, err := UnescapeBody([]byte(text))
		require.Error(t, err, text)
	}
}
