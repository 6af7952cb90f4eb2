package main

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chasqui/chaos/bench"
	"chasqui/chaos/load"
)

// startNothing starts this program as a server that does nothing. Its times are those of the clients and the machine.
func startNothing(program string, s *servers) (bench.Service, error) {
	free, err := addresses(1)
	if err != nil {
		return nil, err
	}
	if err := s.start(nil, program, "--serve-nothing", free[0]); err != nil {
		return nil, err
	}
	return awaitSQS(s, free)
}

// nothingMax is how many requests to send the server that does nothing keeps.
const nothingMax = 1 << 20

// serveNothing answers the requests of package load. It passes the beginning of each body from senders to receivers,
// and checks and stores nothing.
func serveNothing(address string) error {
	type batch struct {
		stamp    string
		messages int
	}
	batches := make(chan batch, nothingMax)
	return http.ListenAndServe(address, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request bytes.Buffer
		request.Grow(int(r.ContentLength) + bytes.MinRead)
		if _, err := request.ReadFrom(r.Body); err != nil {
			return
		}
		const key = `"MessageBody":"`
		answer := `{"QueueUrl":"nothing"}`
		if _, body, found := bytes.Cut(request.Bytes(), []byte(key)); found {
			sent := batch{string(body[:min(len(body), load.StampBytes)]), bytes.Count(request.Bytes(), []byte(key))}
			batches <- sent
			answer = strings.Repeat(`{"MessageId":"1"}`, sent.messages)
		} else if strings.HasSuffix(r.Header.Get("X-Amz-Target"), "ReceiveMessage") {
			select {
			case sent := <-batches:
				answer = strings.Repeat(`{"ReceiptHandle":"1","Body":"`+sent.stamp+`"}`, sent.messages)
			case <-time.After(receiveWait):
			}
		}
		w.Header().Set("Content-Length", strconv.Itoa(len(answer)))
		_, _ = io.WriteString(w, answer) // the client notices a failure
	}))
}
