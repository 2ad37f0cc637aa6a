package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.etcd.io/etcd/client/v3"
)

// Each worker holds one watch and one lease for the whole trial, and leaves all retries to the Go client. It
// records every loss, which jepsen/sessions.py checks against L2. The first worker also writes large values,
// while all of them keep sending requests on their watch streams.
const (
	sessionTTLS       = 10
	sessionKey        = "session/large"
	sessionValueBytes = 600_000 // with the previous value, an event exceeds 1 MiB
	sessionWriteEvery = 4 * time.Second
	sessionTick       = 100 * time.Millisecond
)

type session struct {
	events   clientv3.WatchChan
	renewals <-chan *clientv3.LeaseKeepAliveResponse
	written  time.Time
}

// note records an observation as a completed operation.
func (w *worker) note(f, text string) {
	w.invoke(f, strconv.Quote(text))
	w.ok(w.invoked, 0)
}

func sessionStep(w *worker) {
	s := &w.session
	if s.events == nil {
		s.events = w.client.Watch(context.Background(), sessionKey, clientv3.WithPrevKV())
	}
	if s.renewals == nil {
		s.grant(w)
	}
	select {
	case message, isOpen := <-s.events:
		s.take(w, &message, isOpen)
	case _, isOpen := <-s.renewals:
		if isOpen {
			w.note("renewed", "")
		} else {
			w.note("lease-lost", "")
			s.renewals = nil
		}
	case <-time.After(sessionTick):
		s.request(w)
	}
}

func (s *session) grant(w *worker) {
	ctx, cancel := w.call()
	defer cancel()
	if lease, err := w.client.Grant(ctx, sessionTTLS); err == nil {
		w.note("granted", "")
		s.renewals, _ = w.client.KeepAlive(context.Background(), lease.ID) // an error closes the channel
	}
}

func (s *session) take(w *worker, message *clientv3.WatchResponse, isOpen bool) {
	switch {
	case message.CompactRevision > 0:
		w.note("compacted", "")
		s.events = nil
	case !isOpen || message.Err() != nil:
		w.note("watch-lost", fmt.Sprint(message.Err()))
		s.events = nil
	case len(message.Events) > 0:
		w.note("event", "")
	default:
		w.note("progress", "")
	}
}

// request opens a second watch, which shares the stream of the first, and asks for progress. Faults may make any
// of these calls time out.
func (s *session) request(w *worker) {
	ctx, cancel := w.call()
	defer cancel()
	if w.number == 0 && time.Since(s.written) > sessionWriteEvery {
		s.written = time.Now()
		w.client.Put(ctx, sessionKey, strings.Repeat("v", sessionValueBytes))
	}
	w.client.Watch(ctx, "session/unused")
	w.client.RequestProgress(ctx)
}
