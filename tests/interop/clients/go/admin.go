package main

import (
	"context"
	"errors"
	"io"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/v3"
)

var adminSteps = []step{
	{"maintenance: status, alarms, hash, defragmentation", maintenance},
	{"maintenance: snapshot", snapshot},
	{"members: list, add and remove a learner", members},
	{"users and roles", users},
	{"authentication: permissions are enforced", authentication},
}

func maintenance(ctx context.Context, c *clientv3.Client) error {
	endpoint := c.Endpoints()[0]
	status, err := c.Status(ctx, endpoint)
	if err != nil {
		return err
	}
	if err = expect(status.Leader != 0 && status.DbSize > 0 && status.Version != "", "%v", status); err != nil {
		return err
	}
	alarms, err := c.AlarmList(ctx)
	if err != nil {
		return err
	}
	if err = expect(len(alarms.Alarms) == 0, "%v", alarms); err != nil {
		return err
	}
	if _, err = c.AlarmDisarm(ctx, &clientv3.AlarmMember{}); err != nil {
		return err
	}
	before, err := c.HashKV(ctx, endpoint, 0)
	if err != nil {
		return err
	}
	if _, err = c.Defragment(ctx, endpoint); err != nil {
		return err
	}
	after, err := c.HashKV(ctx, endpoint, before.HashRevision)
	if err != nil {
		return err
	}
	return expect(before.Hash == after.Hash, "defragmentation changed the hash")
}

func snapshot(ctx context.Context, c *clientv3.Client) error {
	response, err := c.SnapshotWithVersion(ctx)
	if err != nil {
		return err
	}
	defer response.Snapshot.Close()
	size, err := io.Copy(io.Discard, response.Snapshot)
	if err != nil {
		return err
	}
	return expect(size%512 == 32, "a snapshot of %d bytes has no trailing checksum", size)
}

func members(ctx context.Context, c *clientv3.Client) error {
	added, err := c.MemberAddAsLearner(ctx, []string{"http://127.0.0.1:1"})
	if err != nil {
		return err
	}
	if _, err = c.MemberPromote(ctx, added.Member.ID); !errors.Is(err, rpctypes.ErrMemberLearnerNotReady) {
		return expect(false, "promoting a learner that never started: %v", err)
	}
	if _, err = c.MemberUpdate(ctx, added.Member.ID, []string{"http://127.0.0.1:2"}); err != nil {
		return err
	}
	listed, err := c.MemberList(ctx)
	if err != nil {
		return err
	}
	if err = expect(len(listed.Members) == 2, "%v", listed); err != nil {
		return err
	}
	removed, err := c.MemberRemove(ctx, added.Member.ID)
	if err != nil {
		return err
	}
	return expect(len(removed.Members) == 1, "%v", removed)
}

func users(ctx context.Context, c *clientv3.Client) error {
	for _, role := range []string{"root", "reader"} {
		if _, err := c.RoleAdd(ctx, role); err != nil {
			return err
		}
		if _, err := c.UserAdd(ctx, role, "secret"); err != nil {
			return err
		}
		if _, err := c.UserGrantRole(ctx, role, role); err != nil {
			return err
		}
	}
	access := clientv3.PermissionType(clientv3.PermRead)
	if _, err := c.RoleGrantPermission(ctx, "reader", "kv/", clientv3.GetPrefixRangeEnd("kv/"), access); err != nil {
		return err
	}
	role, err := c.RoleGet(ctx, "reader")
	if err != nil {
		return err
	}
	if err = expect(len(role.Perm) == 1, "%v", role); err != nil {
		return err
	}
	if _, err = c.UserChangePassword(ctx, "reader", "other"); err != nil {
		return err
	}
	listed, err := c.UserList(ctx)
	if err != nil {
		return err
	}
	return expect(len(listed.Users) == 2, "%v", listed)
}

func authentication(ctx context.Context, c *clientv3.Client) error {
	if _, err := c.AuthEnable(ctx); err != nil {
		return err
	}
	root, err := connect(c.Endpoints()[0], "root", "secret")
	if err != nil {
		return err
	}
	defer root.Close()
	reader, err := connect(c.Endpoints()[0], "reader", "other")
	if err != nil {
		return err
	}
	defer reader.Close()
	if _, err = reader.Get(ctx, "kv/a"); err != nil {
		return err
	}
	if _, err = reader.Put(ctx, "kv/a", "x"); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		return expect(false, "a read-only user's put was not denied: %v", err)
	}
	if response := <-reader.Watch(ctx, "r/a"); response.Err() == nil {
		return expect(false, "a watch without read permission was not denied")
	}
	if _, err = c.Get(ctx, "kv/a"); !errors.Is(err, rpctypes.ErrUserEmpty) {
		return expect(false, "an anonymous read was not denied: %v", err)
	}
	_, err = root.AuthDisable(ctx)
	return err
}
