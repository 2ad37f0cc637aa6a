package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/v3"
)

var watchSteps = []step{
	{"watch: history, then live events", watchPrefix},
	{"watch: filters and previous values", watchFilters},
	{"watch: progress on request", watchProgress},
	{"watch: a compacted start revision is rejected", watchCompacted},
	{"watch: large revisions in fragments", watchFragments},
}

// events reads count events, formatted as "PUT key=value" or "DELETE key".
func events(watched clientv3.WatchChan, count int) ([]string, error) {
	var seen []string
	for len(seen) < count {
		response, open := <-watched
		if !open {
			return seen, errors.New("the watch channel was closed")
		}
		if err := response.Err(); err != nil {
			return seen, err
		}
		for _, e := range response.Events {
			text := fmt.Sprintf("%s %s", e.Type, e.Kv.Key)
			if e.Type == clientv3.EventTypePut {
				text += "=" + string(e.Kv.Value)
			}
			if e.PrevKv != nil {
				text += " was " + string(e.PrevKv.Value)
			}
			seen = append(seen, text)
		}
	}
	return seen, nil
}

func expectEvents(watched clientv3.WatchChan, wanted ...string) error {
	seen, err := events(watched, len(wanted))
	if err != nil {
		return err
	}
	return expect(strings.Join(seen, ", ") == strings.Join(wanted, ", "), "got %q, want %q", seen, wanted)
}

func watchPrefix(ctx context.Context, c *clientv3.Client) error {
	first, err := c.Put(ctx, "w/a", "1")
	if err != nil {
		return err
	}
	if _, err = c.Put(ctx, "w/b", "2"); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watched := c.Watch(ctx, "w/", clientv3.WithPrefix(), clientv3.WithRev(first.Header.Revision))
	if err = expectEvents(watched, "PUT w/a=1", "PUT w/b=2"); err != nil {
		return err
	}
	if _, err = c.Delete(ctx, "w/a"); err != nil {
		return err
	}
	if _, err = c.Txn(ctx).Then(clientv3.OpPut("w/a", "3"), clientv3.OpPut("w/c", "4")).Commit(); err != nil {
		return err
	}
	return expectEvents(watched, "DELETE w/a", "PUT w/a=3", "PUT w/c=4")
}

func watchFilters(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	created := clientv3.WithCreatedNotify()
	puts := c.Watch(ctx, "f", clientv3.WithFilterDelete(), clientv3.WithPrevKV(), created)
	deletes := c.Watch(ctx, "f", clientv3.WithFilterPut(), clientv3.WithPrevKV(), created)
	for _, watched := range []clientv3.WatchChan{puts, deletes} {
		if response := <-watched; !response.Created {
			return expect(false, "the first response is %v", response)
		}
	}
	for _, value := range []string{"1", "2"} {
		if _, err := c.Put(ctx, "f", value); err != nil {
			return err
		}
	}
	if _, err := c.Delete(ctx, "f"); err != nil {
		return err
	}
	if err := expectEvents(puts, "PUT f=1", "PUT f=2 was 1"); err != nil {
		return err
	}
	return expectEvents(deletes, "DELETE f was 2")
}

func watchProgress(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(ctx))
	defer cancel()
	watched := c.Watch(ctx, "nothing", clientv3.WithCreatedNotify())
	<-watched
	put, err := c.Put(ctx, "something", "1")
	if err != nil {
		return err
	}
	for {
		if err = c.RequestProgress(ctx); err != nil {
			return err
		}
		response, open := <-watched
		if !open || !response.IsProgressNotify() {
			return expect(false, "expected a progress notification, got %v", response)
		}
		if response.Header.Revision >= put.Header.Revision {
			return nil
		}
	}
}

func watchCompacted(ctx context.Context, c *clientv3.Client) error {
	response := <-c.Watch(ctx, "kv/a", clientv3.WithRev(1))
	return expect(response.Canceled && response.CompactRevision > 1 && errors.Is(response.Err(), rpctypes.ErrCompacted),
		"%v", response)
}

func watchFragments(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watched := c.Watch(ctx, "large/", clientv3.WithPrefix(), clientv3.WithFragment(), clientv3.WithCreatedNotify())
	<-watched
	value := strings.Repeat("x", 1<<20)
	for i := range 4 {
		if _, err := c.Put(ctx, fmt.Sprintf("large/%d", i), value); err != nil {
			return err
		}
	}
	seen, err := events(watched, 4)
	if err != nil {
		return err
	}
	return expect(len(seen) == 4, "%d events", len(seen))
}
