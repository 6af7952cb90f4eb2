package console

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"chasqui/frontend/peek"
)

// allPages returns the sequence numbers of the messages that a query lists.
func (b *browser) allPages(query string) (seqs []uint64) {
	b.t.Helper()
	for after, more := "", true; more; more = after != "" {
		var page struct {
			Messages []messageView
			Next     string
		}
		answer := b.get("messages?" + query + "&after=" + after)
		require.Equal(b.t, http.StatusOK, answer.Code, answer.Body)
		require.NoError(b.t, json.Unmarshal(answer.Body.Bytes(), &page))
		for _, m := range page.Messages {
			seqs = append(seqs, m.Address.Seq)
		}
		after = page.Next
	}
	return seqs
}

func TestAUUIDIsSearchedAsAnIDAndAsText(t *testing.T) {
	f := newFake(time.Now)
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	all := f.queues["orders"].messages
	id := all[599].Address().ID.String()
	for _, i := range []int{6, 599, 699} {
		all[i].Body = []byte(`{"replyTo":"` + id + `"}`)
	}
	require.Equal(t, []uint64{600, 7, 700}, b.allPages("name=orders&text="+strings.ToUpper(id)))
	require.Equal(t, []uint64{600, 700, 7}, b.allPages("name=orders&newest=1&text="+id))
	require.Equal(t, 3, strings.Count(b.get("file?name=orders&text="+id).Body.String(), "\n"))
	require.Equal(t, []uint64{600}, b.allPages("name=orders&id="+id))
}

func TestAnAddressNamesOnlyItsMessage(t *testing.T) {
	f := newFake(time.Now)
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	address := f.queues["orders"].messages[650].Address()
	for at, gone := range map[peek.Address]bool{
		address: false, {Seq: address.Seq}: false, {Seq: 1, ID: address.ID}: true, {Partition: 9, Seq: 1}: true,
	} {
		require.Contains(t, b.get("message?name=orders&address="+at.String()).Body.String(), fmt.Sprint(`"gone":`, gone), at)
	}
	for _, path := range []string{
		"message?address=0-1", "message?address=" + peek.Address{}.String(), "messages?after=x",
	} {
		require.Equal(t, http.StatusBadRequest, b.get(path+"&name=orders").Code, path)
	}
}

func TestUnreadableMessagesAreNotTakenForAbsent(t *testing.T) {
	f := newFake(time.Now)
	f.unreadable = true
	b := &browser{t: t, console: newConsole(t, f, Config{Open: true})}
	for _, path := range []string{"messages?name=orders", "causes?name=orders"} {
		require.Contains(t, b.get(path).Body.String(), `"incomplete":true`, path)
	}
	for _, path := range []string{"file?name=orders", "message?name=orders&address=" + peek.Address{Seq: 999}.String()} {
		require.Contains(t, b.get(path).Body.String(), `"Unreadable"`, path)
	}
}

func TestThePagesKnowTheSizeOfATake(t *testing.T) {
	script, err := os.ReadFile("files/scan.js")
	require.NoError(t, err)
	require.Contains(t, string(script), fmt.Sprintf("const TAKE_MAX = %d;", peek.TakeMax))
}
