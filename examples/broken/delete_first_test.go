package main

import (
	"log"
	"strings"
	"testing"
)

// TestDeleteFirst: the consumer deletes a message, and then does the work. If the work fails, such as for a payment
// that comes before its order, nothing brings the message back.
func TestDeleteFirst(t *testing.T) {
	queue := create(t, "delete_first")
	for order := range strings.FieldsSeq("book lamp chair desk sofa") {
		send(queue, "ordered "+order)
		send(queue, "paid "+order)
	}

	ordered, paid := map[string]bool{}, map[string]bool{}
	for messages := range receive(queue, 1) {
		if !corrected {
			done(queue, messages[0])
		}
		event, order, _ := strings.Cut(*messages[0].Body, " ")
		switch {
		case event == "ordered":
			ordered[order] = true
		case ordered[order]:
			paid[order] = true
		default:
			log.Println("no such order:", order)
			continue
		}
		if corrected {
			done(queue, messages[0])
		}
	}

	if len(paid) != 5 {
		t.Errorf("5 orders were paid, and only these are known: %v", paid)
	}
}
