package main

import (
	"context"
	"errors"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/v3"
)

var kvSteps = []step{
	{"put, get, delete", putGetDelete},
	{"ranges: prefix, from key, limit, sort, revision filters", ranges},
	{"streamed range", rangeStream},
	{"transactions, including nested ones", transactions},
	{"errors match etcd's", errorCodes},
	{"compaction", compaction},
}

func putGetDelete(ctx context.Context, c *clientv3.Client) error {
	if _, err := c.Put(ctx, "kv/a", "1"); err != nil {
		return err
	}
	put, err := c.Put(ctx, "kv/a", "2", clientv3.WithPrevKV())
	if err != nil {
		return err
	}
	if err := expect(put.PrevKv != nil && string(put.PrevKv.Value) == "1", "previous: %v", put.PrevKv); err != nil {
		return err
	}
	if _, err = c.Put(ctx, "kv/a", "", clientv3.WithIgnoreValue()); err != nil {
		return err
	}
	got, err := c.Get(ctx, "kv/a", clientv3.WithSerializable())
	if err != nil {
		return err
	}
	if err := expect(got.Count == 1 && got.Kvs[0].Version == 3 && string(got.Kvs[0].Value) == "2", "got %v", got); err != nil {
		return err
	}
	old, err := c.Get(ctx, "kv/a", clientv3.WithRev(got.Kvs[0].CreateRevision))
	if err != nil {
		return err
	}
	if err := expect(string(old.Kvs[0].Value) == "1", "at its first revision: %v", old); err != nil {
		return err
	}
	deleted, err := c.Delete(ctx, "kv/a", clientv3.WithPrevKV())
	if err != nil {
		return err
	}
	return expect(deleted.Deleted == 1 && len(deleted.PrevKvs) == 1, "deleted %v", deleted)
}

func ranges(ctx context.Context, c *clientv3.Client) error {
	for _, key := range []string{"r/a", "r/b", "r/c", "s"} {
		if _, err := c.Put(ctx, key, strings.Repeat(key, 2)); err != nil {
			return err
		}
	}
	all, err := c.Get(ctx, "r/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	second := all.Kvs[1].ModRevision
	byKey := clientv3.WithSort(clientv3.SortByKey, clientv3.SortDescend)
	for _, each := range []struct {
		keys    string
		options []clientv3.OpOption
	}{
		{"r/a r/b r/c", []clientv3.OpOption{clientv3.WithPrefix()}},
		{"r/c r/b r/a", []clientv3.OpOption{clientv3.WithPrefix(), byKey}},
		{"r/a r/b", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithLimit(2)}},
		{"r/a r/b", []clientv3.OpOption{clientv3.WithRange("r/c"), clientv3.WithKeysOnly()}},
		{"r/b r/c", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithMinModRev(second)}},
		{"r/a r/b", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithMaxCreateRev(second)}},
		{"r/a r/b r/c s", []clientv3.OpOption{clientv3.WithFromKey()}},
		{"r/c", clientv3.WithLastCreate()},
		{"", []clientv3.OpOption{clientv3.WithPrefix(), clientv3.WithCountOnly()}},
	} {
		got, err := c.Get(ctx, "r/", each.options...)
		if err != nil {
			return err
		}
		var keys []string
		for _, kv := range got.Kvs {
			keys = append(keys, string(kv.Key))
		}
		if err := expect(strings.Join(keys, " ") == each.keys, "got %q, want %q", keys, each.keys); err != nil {
			return err
		}
	}
	return nil
}

func rangeStream(ctx context.Context, c *clientv3.Client) error {
	stream, err := c.GetStream(ctx, "r/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	got, err := clientv3.GetStreamToGetResponse(stream)
	if err != nil {
		return err
	}
	return expect(got.Count == 3 && len(got.Kvs) == 3, "got %v", got)
}

func transactions(ctx context.Context, c *clientv3.Client) error {
	inner := clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value("r/b"), "=", "r/br/b")},
		[]clientv3.Op{clientv3.OpPut("t/b", "2")}, nil)
	made, err := c.Txn(ctx).
		If(clientv3.Compare(clientv3.Version("r/a"), ">", 0),
			clientv3.Compare(clientv3.CreateRevision("t/a"), "=", 0),
			clientv3.Compare(clientv3.ModRevision("r/").WithPrefix(), ">", 0)).
		Then(clientv3.OpPut("t/a", "1"), clientv3.OpGet("r/a"), inner, clientv3.OpDelete("r/c")).
		Else(clientv3.OpGet("none")).
		Commit()
	if err != nil {
		return err
	}
	if err := expect(made.Succeeded && len(made.Responses) == 4, "made %v", made); err != nil {
		return err
	}
	got, err := c.Get(ctx, "t/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	return expect(got.Count == 2 && got.Kvs[0].ModRevision == got.Kvs[1].ModRevision, "the keys have different revisions: %v", got)
}

func errorCodes(ctx context.Context, c *clientv3.Client) error {
	for _, each := range []struct {
		err error
		try func() error
	}{
		{rpctypes.ErrEmptyKey, func() error { _, err := c.Put(ctx, "", "x"); return err }},
		{rpctypes.ErrKeyNotFound, func() error { _, err := c.Put(ctx, "none", "", clientv3.WithIgnoreValue()); return err }},
		{rpctypes.ErrLeaseNotFound, func() error { _, err := c.Put(ctx, "x", "x", clientv3.WithLease(99)); return err }},
		{rpctypes.ErrFutureRev, func() error { _, err := c.Get(ctx, "x", clientv3.WithRev(1<<40)); return err }},
		{rpctypes.ErrDuplicateKey, func() error {
			_, err := c.Txn(ctx).Then(clientv3.OpPut("x", "1"), clientv3.OpPut("x", "2")).Commit()
			return err
		}},
	} {
		if err := each.try(); !errors.Is(err, each.err) {
			return expect(false, "got %v, want %v", err, each.err)
		}
	}
	return nil
}

func compaction(ctx context.Context, c *clientv3.Client) error {
	put, err := c.Put(ctx, "kv/a", "3")
	if err != nil {
		return err
	}
	if _, err = c.Compact(ctx, put.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
		return err
	}
	_, err = c.Get(ctx, "kv/a", clientv3.WithRev(put.Header.Revision-1))
	return expect(errors.Is(err, rpctypes.ErrCompacted), "%v", err)
}
