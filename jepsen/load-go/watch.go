package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/client/v3"
)

// Some workers write while others watch all keys. The client resumes a watch on another member automatically.
// From time to time, a watcher also cancels its watch and starts a new one where it left off.
const (
	watchers        = 2
	watchKeys       = 10
	watchWait       = 200 * time.Millisecond
	watchMessages   = 200
	watchPauseOneIn = 8
	watchPauseMax   = 2 * time.Second
	watchFinishMax  = 60 * time.Second
	watchPrefix     = "watch/"
	watchEnd        = "watch/end"
)

type watcher struct {
	messages clientv3.WatchChan
	cancel   context.CancelFunc
	left     int   // messages until the watch is reopened
	next     int64 // the first revision not yet seen
}

func watchStep(w *worker) {
	if w.number >= watchers {
		watchWrite(w)
		return
	}
	if w.watcher == nil {
		w.watcher = &watcher{next: 1}
	}
	if w.watcher.messages == nil && w.oneIn(watchPauseOneIn) {
		time.Sleep(time.Duration(w.rng.Int63n(int64(watchPauseMax))))
	}
	w.watcher.some(w)
}

// watchFinish writes a sentinel key, and watches until its event arrives.
func watchFinish(w *worker) {
	if w.watcher == nil {
		return
	}
	until := time.Now().Add(watchFinishMax)
	var last int64
	for last == 0 && time.Now().Before(until) {
		ctx, cancel := w.call()
		if r, err := w.client.Put(ctx, watchEnd, ""); err == nil {
			last = r.Header.Revision
		}
		cancel()
	}
	for w.watcher.next <= last && time.Now().Before(until) {
		w.watcher.some(w)
	}
	w.watcher.close()
}

func watchWrite(w *worker) {
	first, count := w.rng.Intn(watchKeys), 1+w.rng.Intn(2)
	var ops []clientv3.Op
	var compares []clientv3.Cmp
	var pairs []string
	for i := range count {
		key, value := (first+i)%watchKeys, w.load.number()
		ops = append(ops, clientv3.OpPut(fmt.Sprint(watchPrefix, key), fmt.Sprint(value)))
		pairs = append(pairs, fmt.Sprintf("[%d %d]", key, value))
	}
	other := (first + count) % watchKeys
	name := fmt.Sprint(watchPrefix, other)
	if w.oneIn(2) {
		ctx, cancel := w.call()
		old, err := w.client.Get(ctx, name)
		cancel()
		if err == nil && len(old.Kvs) > 0 {
			compares = append(compares, clientv3.Compare(clientv3.ModRevision(name), "=", old.Kvs[0].ModRevision))
			ops = append(ops, clientv3.OpDelete(name))
			pairs = append(pairs, fmt.Sprintf("[%d nil]", other))
		}
	}
	txnAs(w, "write", "["+strings.Join(pairs, " ")+"]", compares, ops...)
}

// ---- watchers ----

func (own *watcher) open(w *worker) {
	ctx, cancel := context.WithCancel(context.Background())
	own.cancel = cancel
	own.left = 1 + w.rng.Intn(watchMessages)
	own.messages = w.client.Watch(clientv3.WithRequireLeader(ctx), watchPrefix, clientv3.WithPrefix(),
		clientv3.WithRev(own.next), clientv3.WithProgressNotify())
}

func (own *watcher) close() {
	if own.messages != nil {
		own.cancel()
		own.messages = nil
	}
}

func (own *watcher) some(w *worker) {
	if own.messages == nil {
		own.open(w)
	}
	select {
	case message, isOpen := <-own.messages:
		own.left--
		own.take(w, &message)
		if !isOpen || message.Canceled || own.left == 0 {
			own.close()
		}
	case <-time.After(watchWait):
	}
}

func (own *watcher) take(w *worker, message *clientv3.WatchResponse) {
	if message.CompactRevision > 0 {
		w.invoke("skip", fmt.Sprint(message.CompactRevision))
		w.ok(w.invoked, 0)
		own.next = message.CompactRevision
	}
	if message.IsProgressNotify() && message.Header.Revision >= own.next {
		own.next = message.Header.Revision + 1 // all earlier events have been delivered
	}
	var events []string
	for _, event := range message.Events {
		own.next = event.Kv.ModRevision + 1
		value := string(event.Kv.Value)
		if event.Type == clientv3.EventTypeDelete {
			value = "nil"
		}
		if string(event.Kv.Key) != watchEnd {
			events = append(events, fmt.Sprintf("[%d %s %s]", event.Kv.ModRevision,
				strings.TrimPrefix(string(event.Kv.Key), watchPrefix), value))
		}
	}
	if len(events) > 0 {
		w.invoke("watch", "["+strings.Join(events, " ")+"]")
		w.ok(w.invoked, 0)
	}
}
