package main

import (
	"context"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/leasing"
	"go.etcd.io/etcd/client/v3/mirror"
	"go.etcd.io/etcd/client/v3/namespace"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/ordering"
)

var wrapperSteps = []step{
	{"namespace: keys, leases and watches under a prefix", namespaces},
	{"ordering: responses never go back in revision", orderings},
	{"leasing: keys are cached while leased", leasings},
	{"mirror: all keys, then the changes", mirrors},
	{"naming: add and remove endpoints", namings},
}

func namespaces(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	kv := namespace.NewKV(c, "space/")
	put, err := kv.Put(ctx, "a", "1")
	if err != nil {
		return err
	}
	got, err := c.Get(ctx, "space/a")
	if err != nil {
		return err
	}
	if err = expect(got.Count == 1, "%v", got); err != nil {
		return err
	}
	lease, err := namespace.NewLease(c, "space/").Grant(ctx, 60)
	if err != nil {
		return err
	}
	defer c.Revoke(context.Background(), lease.ID)
	watcher := namespace.NewWatcher(c, "space/")
	return expectEvents(watcher.Watch(ctx, "a", clientv3.WithRev(put.Header.Revision)), "PUT a=1")
}

func orderings(ctx context.Context, c *clientv3.Client) error {
	kv := ordering.NewKV(c, ordering.NewOrderViolationSwitchEndpointClosure(c))
	if _, err := kv.Put(ctx, "ordered", "1"); err != nil {
		return err
	}
	got, err := kv.Get(ctx, "ordered", clientv3.WithSerializable())
	if err != nil {
		return err
	}
	_, err = kv.Txn(ctx).If(clientv3.Compare(clientv3.Version("ordered"), "=", 1)).Then(clientv3.OpGet("ordered")).Commit()
	if err != nil {
		return err
	}
	return expect(got.Count == 1, "%v", got)
}

func leasings(ctx context.Context, c *clientv3.Client) error {
	kv, closeKV, err := leasing.NewKV(c, "leasing/")
	if err != nil {
		return err
	}
	defer closeKV()
	if _, err = c.Put(ctx, "cached", "1"); err != nil {
		return err
	}
	for range 2 { // the second read is served from the cache
		got, err := kv.Get(ctx, "cached")
		if err != nil {
			return err
		}
		if err = expect(string(got.Kvs[0].Value) == "1", "%v", got); err != nil {
			return err
		}
	}
	other, closeOther, err := leasing.NewKV(c, "leasing/")
	if err != nil {
		return err
	}
	defer closeOther()
	if _, err = other.Put(ctx, "cached", "2"); err != nil { // invalidates the first cache
		return err
	}
	got, err := kv.Get(ctx, "cached")
	if err != nil {
		return err
	}
	if _, err = other.Delete(ctx, "cached"); err != nil {
		return err
	}
	return expect(string(got.Kvs[0].Value) == "2", "stale value: %v", got)
}

func mirrors(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for _, key := range []string{"m/a", "m/b"} {
		if _, err := c.Put(ctx, key, "1"); err != nil {
			return err
		}
	}
	syncer := mirror.NewSyncer(c, "m/", 0)
	pages, failed := syncer.SyncBase(ctx)
	count := 0
	for page := range pages {
		count += len(page.Kvs)
	}
	if err := <-failed; err != nil {
		return err
	}
	if err := expect(count == 2, "%d keys", count); err != nil {
		return err
	}
	updates := syncer.SyncUpdates(ctx)
	if _, err := c.Put(ctx, "m/c", "2"); err != nil {
		return err
	}
	return expectEvents(updates, "PUT m/c=2")
}

func namings(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	manager, err := endpoints.NewManager(c, "service")
	if err != nil {
		return err
	}
	updates, err := manager.NewWatchChannel(ctx)
	if err != nil {
		return err
	}
	if err = manager.AddEndpoint(ctx, "service/a", endpoints.Endpoint{Addr: "host:1"}); err != nil {
		return err
	}
	update := <-updates
	if err = expect(len(update) == 1 && update[0].Endpoint.Addr == "host:1", "%v", update); err != nil {
		return err
	}
	if err = manager.DeleteEndpoint(ctx, "service/a"); err != nil {
		return err
	}
	left, err := manager.List(ctx)
	if err != nil {
		return err
	}
	return expect(len(left) == 0, "%v", left)
}
