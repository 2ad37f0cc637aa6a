package main

import (
	"context"
	"fmt"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// Locks and elections from the Go client's concurrency package, whose sessions keep their leases alive. The
// holder performs a few fenced writes, each conditional on the lock's key still existing. Some sessions stop
// renewing, as if the program had hung. Another client must then acquire the lock, and the old holder's
// writes must fail.
const (
	locks      = 2
	leaseS     = 2
	workMax    = 8
	pauseMax   = 50 * time.Millisecond
	longPause  = 4 * time.Second // longer than the lease's TTL
	hangOneIn  = 10
	acquireMax = 5 * time.Second
)

func lockStep(w *worker) {
	hold(w, "lock", func(ctx context.Context, s *concurrency.Session, name string) (string, error) {
		mutex := concurrency.NewMutex(s, name)
		err := mutex.Lock(ctx)
		return mutex.Key(), err
	})
}

func electionStep(w *worker) {
	hold(w, "election", func(ctx context.Context, s *concurrency.Session, name string) (string, error) {
		election := concurrency.NewElection(s, name)
		err := election.Campaign(ctx, "")
		return election.Key(), err
	})
}

func hold(w *worker, service string,
	acquire func(ctx context.Context, s *concurrency.Session, name string) (string, error)) {
	ctx, cancel := context.WithTimeout(context.Background(), acquireMax)
	defer cancel()
	lease, err := w.client.Grant(ctx, leaseS)
	if err != nil {
		return
	}
	session, err := concurrency.NewSession(w.client, concurrency.WithLease(lease.ID))
	if err != nil {
		return
	}
	defer session.Close()
	lock := w.rng.Intn(locks)
	name := fmt.Sprintf("%s/%d", service, lock)
	w.invoke("acquire", fmt.Sprintf("[%d nil]", lock))
	key, err := acquire(ctx, session, name)
	if err != nil {
		w.fail() // even if it was acquired, no write will use it
		return
	}
	// The key's create revision is the fencing token, and the lock is held at the revision of this read.
	held, err := w.client.Get(ctx, key)
	if err != nil || len(held.Kvs) == 0 {
		w.fail()
		return
	}
	token := held.Kvs[0].CreateRevision
	what := fmt.Sprintf("[%d %d]", lock, token)
	w.ok(what, held.Header.Revision)
	if w.oneIn(hangOneIn) {
		session.Orphan()
		time.Sleep(longPause)
	}
	is := []clientv3.Cmp{clientv3.Compare(clientv3.CreateRevision(key), "=", token)}
	put := clientv3.OpPut("guarded/"+name, fmt.Sprint(token))
	for left := 1 + w.rng.Intn(workMax); left > 0 && txnAs(w, "work", what, is, put); left-- {
		time.Sleep(time.Duration(w.rng.Int63n(int64(pauseMax))))
	}
}
