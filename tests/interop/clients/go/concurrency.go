package main

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	recipe "go.etcd.io/etcd/client/v3/experimental/recipes"
)

var concurrencySteps = []step{
	{"a mutex shared by two sessions", mutexes},
	{"an election: campaign, observe, proclaim, resign", election},
	{"software transactional memory, with ten workers", transactionalMemory},
	{"queues, barriers and read-write locks", recipes},
}

func mutexes(ctx context.Context, c *clientv3.Client) error {
	first, err := concurrency.NewSession(c, concurrency.WithTTL(30))
	if err != nil {
		return err
	}
	defer first.Close()
	second, err := concurrency.NewSession(c)
	if err != nil {
		return err
	}
	defer second.Close()
	held, other := concurrency.NewMutex(first, "mutex"), concurrency.NewMutex(second, "mutex")
	if err = held.Lock(ctx); err != nil {
		return err
	}
	if err = other.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		return expect(false, "TryLock on a held lock: %v", err)
	}
	fenced, err := c.Txn(ctx).If(held.IsOwner()).Then(clientv3.OpPut("fenced", "1")).Commit()
	if err != nil || !fenced.Succeeded {
		return expect(false, "the owner does not hold the lock: %v", err)
	}
	taken := make(chan error)
	go func() { taken <- other.Lock(ctx) }()
	if err = held.Unlock(ctx); err != nil {
		return err
	}
	if err = <-taken; err != nil {
		return err
	}
	return other.Unlock(ctx)
}

func election(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	session, err := concurrency.NewSession(c)
	if err != nil {
		return err
	}
	defer session.Close()
	e := concurrency.NewElection(session, "election")
	if _, err = e.Leader(ctx); !errors.Is(err, concurrency.ErrElectionNoLeader) {
		return expect(false, "expected no leader yet: %v", err)
	}
	if err = e.Campaign(ctx, "first"); err != nil {
		return err
	}
	observed := concurrency.NewElection(session, "election").Observe(ctx)
	if leader := <-observed; string(leader.Kvs[0].Value) != "first" {
		return expect(false, "observed %v", leader)
	}
	if err = e.Proclaim(ctx, "second"); err != nil {
		return err
	}
	if leader := <-observed; string(leader.Kvs[0].Value) != "second" {
		return expect(false, "observed %v", leader)
	}
	return e.Resign(ctx)
}

func transactionalMemory(ctx context.Context, c *clientv3.Client) error {
	const workers, rounds = 10, 5
	var group sync.WaitGroup
	failed := make(chan error, workers*rounds)
	for range workers {
		group.Go(func() {
			for range rounds {
				_, err := concurrency.NewSTM(c, func(m concurrency.STM) error {
					count, _ := strconv.Atoi(m.Get("stm"))
					m.Put("stm", strconv.Itoa(count+1))
					return nil
				}, concurrency.WithAbortContext(ctx), concurrency.WithIsolation(concurrency.SerializableSnapshot))
				if err != nil {
					failed <- err
				}
			}
		})
	}
	group.Wait()
	select {
	case err := <-failed:
		return err
	default:
	}
	got, err := c.Get(ctx, "stm")
	if err != nil {
		return err
	}
	return expect(string(got.Kvs[0].Value) == strconv.Itoa(workers*rounds), "the counter is %s", got.Kvs[0].Value)
}

func recipes(_ context.Context, c *clientv3.Client) error {
	session, err := concurrency.NewSession(c)
	if err != nil {
		return err
	}
	defer session.Close()
	queue := recipe.NewPriorityQueue(c, "queue")
	for _, each := range []struct {
		value    string
		priority uint16
	}{{"late", 9}, {"early", 1}} {
		if err = queue.Enqueue(each.value, each.priority); err != nil {
			return err
		}
	}
	if first, err := queue.Dequeue(); err != nil || first != "early" {
		return expect(false, "dequeued %q first: %v", first, err)
	}
	barrier := recipe.NewBarrier(c, "barrier")
	if err = barrier.Hold(); err != nil {
		return err
	}
	passed := make(chan error)
	go func() { passed <- recipe.NewBarrier(c, "barrier").Wait() }()
	if err = barrier.Release(); err != nil {
		return err
	}
	if err = <-passed; err != nil {
		return err
	}
	lock := recipe.NewRWMutex(session, "rw")
	if err = lock.RLock(); err != nil {
		return err
	}
	if err = lock.RUnlock(); err != nil {
		return err
	}
	if err = lock.Lock(); err != nil {
		return err
	}
	return lock.Unlock()
}
