package main

import (
	"context"
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/v3"
)

var leaseSteps = []step{
	{"leases: grant, keys, time to live, list, revoke", leaseLifecycle},
	{"leases: keep-alive", leaseKeepAlive},
	{"leases: expiry deletes the attached keys", leaseExpiry},
}

func leaseLifecycle(ctx context.Context, c *clientv3.Client) error {
	lease, err := c.Grant(ctx, 300)
	if err != nil {
		return err
	}
	if _, err = c.Put(ctx, "l/a", "1", clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	if _, err = c.Put(ctx, "l/a", "2", clientv3.WithIgnoreLease()); err != nil {
		return err
	}
	left, err := c.TimeToLive(ctx, lease.ID, clientv3.WithAttachedKeys())
	if err != nil {
		return err
	}
	if err = expect(left.GrantedTTL == 300 && left.TTL > 200 && len(left.Keys) == 1, "%v", left); err != nil {
		return err
	}
	all, err := c.Leases(ctx)
	if err != nil {
		return err
	}
	if err = expect(len(all.Leases) == 1 && all.Leases[0].ID == lease.ID, "%v", all); err != nil {
		return err
	}
	if _, err = c.Revoke(ctx, lease.ID); err != nil {
		return err
	}
	got, err := c.Get(ctx, "l/a")
	if err != nil {
		return err
	}
	if err = expect(got.Count == 0, "the key outlived its lease"); err != nil {
		return err
	}
	_, err = c.Revoke(ctx, lease.ID)
	return expect(errors.Is(err, rpctypes.ErrLeaseNotFound), "%v", err)
}

func leaseKeepAlive(ctx context.Context, c *clientv3.Client) error {
	lease, err := c.Grant(ctx, 3)
	if err != nil {
		return err
	}
	once, err := c.KeepAliveOnce(ctx, lease.ID)
	if err != nil {
		return err
	}
	if err = expect(once.TTL == 3, "%v", once); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	renewed, err := c.KeepAlive(ctx, lease.ID)
	if err != nil {
		return err
	}
	for range 3 {
		if response := <-renewed; response == nil || response.TTL != 3 {
			return expect(false, "not renewed: %v", response)
		}
	}
	_, err = c.Revoke(ctx, lease.ID)
	return err
}

func leaseExpiry(ctx context.Context, c *clientv3.Client) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lease, err := c.Grant(ctx, 1)
	if err != nil {
		return err
	}
	put, err := c.Put(ctx, "l/short", "1", clientv3.WithLease(lease.ID))
	if err != nil {
		return err
	}
	watched := c.Watch(ctx, "l/short", clientv3.WithRev(put.Header.Revision+1))
	if err = expectEvents(watched, "DELETE l/short"); err != nil {
		return err
	}
	left, err := c.TimeToLive(ctx, lease.ID)
	if err != nil {
		return err
	}
	return expect(left.TTL == -1, "%v", left)
}
