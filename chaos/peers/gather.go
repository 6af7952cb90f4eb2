package main

import (
	"errors"
	"time"
)

// restWait is how long a client waits for the rest of a batch, because messages come one by one.
const restWait = 5 * time.Millisecond

// gather passes up to batch messages from a server that pushes them to handle, and returns their number.
func gather[M any](received <-chan M, batch int, handle func(M) error) (count int, err error) {
	wait := time.After(receiveWait)
	for count < batch {
		select {
		case message, open := <-received:
			if !open {
				return 0, errors.New("the connection is closed")
			}
			if err := handle(message); err != nil {
				return 0, err
			}
			if count == 0 {
				wait = time.After(restWait)
			}
			count++
		case <-wait:
			return count, nil
		}
	}
	return count, nil
}
