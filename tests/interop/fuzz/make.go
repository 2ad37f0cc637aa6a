package main

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// A request's revisions and lease IDs are relative, because the servers are reused across sequences:
// relative+3 is the sequence's third revision, and lease 1 is its first lease.
type request struct{ message proto.Message }

const (
	relative    = 1 << 40
	requestsMax = 16
	leasesMax   = 4
)

type maker struct {
	kind   string
	weight int
	make   func(*rand.Rand) proto.Message
}

var allMakers = []maker{
	{"kv", 6, func(r *rand.Rand) proto.Message { return makePut(r) }},
	{"kv", 5, func(r *rand.Rand) proto.Message { return makeRange(r) }},
	{"kv", 3, func(r *rand.Rand) proto.Message { return makeDelete(r) }},
	{"kv", 4, func(r *rand.Rand) proto.Message { return makeTxn(r, 2) }},
	{"kv", 1, func(r *rand.Rand) proto.Message {
		return &pb.CompactionRequest{Revision: revision(r), Physical: r.IntN(2) == 0}
	}},
	{"lease", 3, func(r *rand.Rand) proto.Message {
		return &pb.LeaseGrantRequest{TTL: pick[int64](r, 600, 600, 600, 0, -1, 10_000_000_000), ID: lease(r)}
	}},
	{"lease", 1, func(r *rand.Rand) proto.Message { return &pb.LeaseRevokeRequest{ID: lease(r)} }},
	{"lease", 1, func(r *rand.Rand) proto.Message {
		return &pb.LeaseTimeToLiveRequest{ID: lease(r), Keys: r.IntN(2) == 0}
	}},
	{"lease", 1, func(r *rand.Rand) proto.Message { return &pb.LeaseKeepAliveRequest{ID: lease(r)} }},
	{"watch", 3, makeWatch},
}

func makersWithout(kinds string) []maker {
	var left []maker
	for _, m := range allMakers {
		if !strings.Contains(","+kinds+",", ","+m.kind+",") {
			left = append(left, m)
		}
	}
	return left
}

func makeSequence(r *rand.Rand, makers []maker) []request {
	total := 0
	for _, m := range makers {
		total += m.weight
	}
	sequence := make([]request, 1+r.IntN(requestsMax))
	for i := range sequence {
		at := r.IntN(total)
		for _, m := range makers {
			if at -= m.weight; at < 0 {
				sequence[i] = request{m.make(r)}
				break
			}
		}
	}
	return sequence
}

func print(sequence []request) string {
	var text strings.Builder
	for i, each := range sequence {
		name := each.message.ProtoReflect().Descriptor().Name()
		fmt.Fprintf(&text, "  %d. %s {%s}\n", i+1, name, prototext.MarshalOptions{}.Format(each.message))
	}
	return text.String()
}

// ---- generators ----

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// sometimes returns value with probability 1/n, and the zero value otherwise.
func sometimes[T any](r *rand.Rand, n int, value T) T {
	var zero T
	if r.IntN(n) == 0 {
		return value
	}
	return zero
}

// key picks from a set small enough that requests collide, and that Go's sort is stable on the results.
func key(r *rand.Rand) []byte {
	return []byte(pick(r, "a", "a", "b", "b", "c", "d", "a/1", "a/2", "\x00", "\xff", ""))
}

func rangeEnd(r *rand.Rand) []byte {
	return []byte(pick(r, "", "", "", "\x00", "a0", "b", "c", "zz", "a"))
}

func value(r *rand.Rand) []byte { return []byte(pick(r, "1", "2", "3", "", "\x00\xff")) }

func revision(r *rand.Rand) int64 {
	if r.IntN(8) == 0 {
		return pick[int64](r, 0, -1, 1, 1<<50)
	}
	return relative + r.Int64N(10)
}

func lease(r *rand.Rand) int64 { return r.Int64N(leasesMax) + 1 }

func makePut(r *rand.Rand) *pb.PutRequest {
	put := &pb.PutRequest{Key: key(r), Value: value(r), Lease: sometimes(r, 4, lease(r)), PrevKv: r.IntN(3) == 0}
	if r.IntN(8) == 0 {
		put.IgnoreValue = true
		put.Value = sometimes(r, 4, put.Value)
	}
	if r.IntN(8) == 0 {
		put.IgnoreLease = true
		put.Lease = sometimes(r, 4, put.Lease)
	}
	return put
}

func makeRange(r *rand.Rand) *pb.RangeRequest {
	return &pb.RangeRequest{
		Key:               key(r),
		RangeEnd:          rangeEnd(r),
		Limit:             sometimes(r, 3, r.Int64N(5)-1),
		Revision:          sometimes(r, 3, revision(r)),
		SortOrder:         sometimes(r, 3, pb.RangeRequest_SortOrder(r.IntN(4))),
		SortTarget:        sometimes(r, 3, pb.RangeRequest_SortTarget(r.IntN(6))),
		Serializable:      r.IntN(4) == 0,
		KeysOnly:          r.IntN(6) == 0,
		CountOnly:         r.IntN(8) == 0,
		MinModRevision:    sometimes(r, 10, revision(r)),
		MaxModRevision:    sometimes(r, 10, revision(r)),
		MinCreateRevision: sometimes(r, 10, revision(r)),
		MaxCreateRevision: sometimes(r, 10, revision(r)),
	}
}

func makeDelete(r *rand.Rand) *pb.DeleteRangeRequest {
	return &pb.DeleteRangeRequest{Key: key(r), RangeEnd: rangeEnd(r), PrevKv: r.IntN(3) == 0}
}

func makeCompare(r *rand.Rand) *pb.Compare {
	c := &pb.Compare{
		Result:   pb.Compare_CompareResult(r.IntN(4)),
		Target:   pb.Compare_CompareTarget(r.IntN(5)),
		Key:      key(r),
		RangeEnd: sometimes(r, 5, rangeEnd(r)),
	}
	switch c.Target {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: r.Int64N(3)}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: revision(r)}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: revision(r)}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: value(r)}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: sometimes(r, 2, lease(r))}
	}
	if r.IntN(20) == 0 {
		c.TargetUnion = nil
	}
	return c
}

func makeTxn(r *rand.Rand, depth int) *pb.TxnRequest {
	txn := &pb.TxnRequest{}
	for range r.IntN(3) {
		txn.Compare = append(txn.Compare, makeCompare(r))
	}
	for range r.IntN(4) {
		txn.Success = append(txn.Success, makeOp(r, depth))
	}
	for range r.IntN(3) {
		txn.Failure = append(txn.Failure, makeOp(r, depth))
	}
	return txn
}

func makeOp(r *rand.Rand, depth int) *pb.RequestOp {
	switch r.IntN(10) {
	case 0, 1, 2, 3:
		put := makePut(r)
		// etcd 3.7.1 panics on these flags if the transaction has already deleted the key.
		put.IgnoreValue, put.IgnoreLease = false, false
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}}
	case 4, 5, 6:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: makeRange(r)}}
	case 7, 8:
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: makeDelete(r)}}
	}
	if depth == 0 {
		return &pb.RequestOp{}
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: makeTxn(r, depth-1)}}
}

func makeWatch(r *rand.Rand) proto.Message {
	if r.IntN(5) == 0 {
		return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
			CancelRequest: &pb.WatchCancelRequest{WatchId: r.Int64N(4)}}}
	}
	create := &pb.WatchCreateRequest{
		Key:           key(r),
		RangeEnd:      rangeEnd(r),
		StartRevision: sometimes(r, 2, pick(r, 0, 1, relative+r.Int64N(10), relative+r.Int64N(10))),
		PrevKv:        r.IntN(3) == 0,
		WatchId:       sometimes(r, 4, r.Int64N(4)),
		Fragment:      r.IntN(4) == 0,
	}
	for range sometimes(r, 4, r.IntN(3)) {
		create.Filters = append(create.Filters, pb.WatchCreateRequest_FilterType(r.IntN(2)))
	}
	return &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}
}
