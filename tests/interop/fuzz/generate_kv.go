package main

import (
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func (g *generator) put() message {
	r := &pb.PutRequest{Key: g.key(), Value: g.value(), Lease: sometimes(g, 4, g.lease()), PrevKv: g.oneIn(2)}
	if g.risky(10) {
		r.IgnoreValue, r.Value = true, nil
	}
	if g.risky(10) {
		r.IgnoreLease, r.Lease = true, 0
	}
	if g.malformed() {
		r.IgnoreValue, r.IgnoreLease = g.oneIn(2), true
	}
	return r
}

func (g *generator) get() message {
	r := &pb.RangeRequest{
		Limit:             sometimes(g, 2, pick[int64](g, 1, 1, 2, 3, 10, 11, 64, 499, 500, 501, -1, math.MaxInt64)),
		Revision:          sometimes(g, 3, g.revision()),
		KeysOnly:          g.oneIn(4),
		CountOnly:         g.oneIn(6),
		Serializable:      g.oneIn(5),
		MinModRevision:    sometimes(g, 14, g.revision()),
		MaxModRevision:    sometimes(g, 14, g.revision()),
		MinCreateRevision: sometimes(g, 14, g.revision()),
		MaxCreateRevision: sometimes(g, 14, g.revision()),
	}
	r.Key, r.RangeEnd = g.keyRange()
	if g.malformed() {
		r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(g.IntN(5)), pb.RangeRequest_SortTarget(g.IntN(7))
	} else if g.oneIn(3) {
		r.SortOrder, r.SortTarget = pb.RangeRequest_SortOrder(g.IntN(3)), pb.RangeRequest_SortTarget(g.IntN(5))
	}
	return r
}

func (g *generator) delete() message {
	r := &pb.DeleteRangeRequest{Key: g.key(), PrevKv: g.oneIn(2)}
	if g.oneIn(4) {
		r.Key, r.RangeEnd = g.keyRange()
	}
	return r
}

func (g *generator) compare() *pb.Compare {
	c := &pb.Compare{Result: pb.Compare_CompareResult(g.IntN(4)), Target: pb.Compare_CompareTarget(g.IntN(5))}
	c.Key, c.RangeEnd = g.keyRange()
	kv := &mvccpb.KeyValue{Version: g.Int64N(3), Value: g.value(), Lease: sometimes(g, 2, g.lease()),
		CreateRevision: sometimes(g, 2, g.revision()), ModRevision: sometimes(g, 2, g.revision())}
	if len(g.observed.recent) > 0 && g.oneIn(2) {
		kv = pick(g, g.observed.recent...)
		c.Key, c.RangeEnd = kv.Key, nil
	}
	switch c.Target {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: kv.Version}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: kv.CreateRevision}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: kv.ModRevision}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: kv.Value}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: kv.Lease}
	}
	if g.oneIn(25) { // possibly unknown, or not the one in TargetUnion
		c.Target, c.Result = pb.Compare_CompareTarget(g.IntN(6)), pb.Compare_CompareResult(g.IntN(5))
	}
	if g.malformed() {
		c.TargetUnion = nil
	}
	return c
}

func op(request message) *pb.RequestOp {
	switch r := request.(type) {
	case *pb.PutRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	case *pb.RangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	case *pb.DeleteRangeRequest:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: request.(*pb.TxnRequest)}}
}

func (g *generator) txn() message { return g.nestedTxn(g.IntN(4)) }

func (g *generator) nestedTxn(depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{Success: g.branch(depth), Failure: g.branch(depth)}
	for range g.IntN(3) {
		r.Compare = append(r.Compare, g.compare())
	}
	return r
}

func (g *generator) branch(depth int) (ops []*pb.RequestOp) {
	for range g.IntN(depth + 3) {
		switch n := g.IntN(10); {
		case g.malformed():
			ops = append(ops, &pb.RequestOp{})
		case n < 3:
			ops = append(ops, op(g.put()))
		case n < 7:
			ops = append(ops, op(g.get()))
		case n < 9 || depth == 0:
			ops = append(ops, op(g.delete()))
		default:
			ops = append(ops, op(g.nestedTxn(depth-1)))
		}
	}
	return ops
}

// replaceAll deletes all keys, or all from one onwards, and then puts.
func (g *generator) replaceAll() message {
	all := &pb.DeleteRangeRequest{Key: pick(g, openEnd, g.key()), RangeEnd: openEnd, PrevKv: g.oneIn(2)}
	return &pb.TxnRequest{Success: append([]*pb.RequestOp{op(all), op(g.put())}, g.branch(1)...)}
}

// bulkPut writes up to 1,920 adjacent keys in one revision, with reads between them.
func (g *generator) bulkPut() message {
	const requestBytesMax, putsPerTxn = 1_200_000, 64
	stem, lease, prevKv := pick(g, g.stems...), sometimes(g, 3, g.lease()), g.oneIn(3)
	size, next := pick(g, 1, 1, 20, 400, 3000), sometimes(g, 2, g.IntN(g.spread))
	end := min(g.spread, next+pick(g, 100, 600, 1920), next+requestBytesMax/(len(stem)+size+40))
	r := &pb.TxnRequest{}
	for next < end {
		inner := &pb.TxnRequest{}
		for ; next < end && len(inner.Success) < putsPerTxn; next++ {
			put := &pb.PutRequest{Key: numbered(stem, next), Value: g.bytes(size), Lease: lease, PrevKv: prevKv}
			inner.Success = append(inner.Success, op(put))
		}
		r.Success = append(r.Success, op(inner))
		if g.oneIn(8) {
			r.Success = append(r.Success, op(g.get()))
		}
	}
	return r
}

func (g *generator) watchID() int64 { return pick[int64](g, 0, 0, 1, 1, 2, 3, -2, math.MaxInt64) }

func (g *generator) watch() message {
	r := &pb.WatchCreateRequest{StartRevision: sometimes(g, 2, g.revision()), WatchId: sometimes(g, 3, g.watchID()),
		PrevKv: g.oneIn(2), Fragment: g.oneIn(2), ProgressNotify: g.oneIn(3)}
	r.Key, r.RangeEnd = g.keyRange()
	for range sometimes(g, 3, g.IntN(3)) {
		r.Filters = append(r.Filters, pb.WatchCreateRequest_FilterType(g.IntN(3)))
	}
	return r
}
