package main

import (
	"context"
	"fmt"
	"log"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// limit is the timeout for one sequence; it only catches hangs.
const limit = 20 * time.Second

type server struct {
	name      string
	kv        pb.KVClient
	leases    pb.LeaseClient
	watch     pb.WatchClient
	base      int64 // the revision at the start of the sequence
	leaseBase int64 // the sequence's lease IDs start after this
	chosen    []int64
}

func connect(name, endpoint string) *server {
	connection, err := grpc.NewClient(endpoint, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		log.Fatal(err)
	}
	return &server{name: name, kv: pb.NewKVClient(connection), leases: pb.NewLeaseClient(connection),
		watch: pb.NewWatchClient(connection)}
}

// run executes the sequence on an empty, fully compacted store. It returns the responses as text: one for
// each request, followed by one for each watch.
func (s *server) run(sequence []request) []string {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	s.reset(ctx)
	watches := &watches{server: s}
	var responses []string
	for _, each := range sequence {
		message := proto.Clone(each.message)
		s.translate(message.ProtoReflect(), true)
		response, err := s.send(ctx, message, watches)
		switch {
		case err != nil:
			responses = append(responses, fmt.Sprintf("%s: %s", status.Code(err), status.Convert(err).Message()))
		case response == nil:
			responses = append(responses, "")
		default:
			responses = append(responses, s.text(response))
		}
	}
	return append(responses, watches.finish(ctx)...)
}

// reset deletes all keys and leases, then puts and deletes one more key and compacts to that revision. A
// watch may start there, and must not see events from an earlier sequence.
func (s *server) reset(ctx context.Context) {
	all := []byte{0}
	for id := s.leaseBase + 1; id <= s.leaseBase+leasesMax; id++ {
		s.leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id})
	}
	s.leaseBase += leasesMax
	if _, err := s.kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: all, RangeEnd: all}); err != nil {
		log.Fatalf("%s: %v", s.name, err)
	}
	if _, err := s.kv.Put(ctx, &pb.PutRequest{Key: []byte("reset")}); err != nil {
		log.Fatalf("%s: %v", s.name, err)
	}
	deleted, err := s.kv.DeleteRange(ctx, &pb.DeleteRangeRequest{Key: all, RangeEnd: all})
	if err != nil {
		log.Fatalf("%s: %v", s.name, err)
	}
	s.base = deleted.Header.Revision
	if _, err = s.kv.Compact(ctx, &pb.CompactionRequest{Revision: s.base}); err != nil {
		log.Fatalf("%s: %v", s.name, err)
	}
}

func (s *server) send(ctx context.Context, message proto.Message, w *watches) (proto.Message, error) {
	switch m := message.(type) {
	case *pb.PutRequest:
		return s.kv.Put(ctx, m)
	case *pb.RangeRequest:
		return s.kv.Range(ctx, m)
	case *pb.DeleteRangeRequest:
		return s.kv.DeleteRange(ctx, m)
	case *pb.TxnRequest:
		return s.kv.Txn(ctx, m)
	case *pb.CompactionRequest:
		if err := w.settle(ctx); err != nil { // otherwise the compaction races with the watches
			return nil, err
		}
		return s.kv.Compact(ctx, m)
	case *pb.LeaseGrantRequest:
		return s.leases.LeaseGrant(ctx, m)
	case *pb.LeaseRevokeRequest:
		return s.leases.LeaseRevoke(ctx, m)
	case *pb.LeaseTimeToLiveRequest:
		response, err := s.leases.LeaseTimeToLive(ctx, m)
		if err == nil {
			slices.SortFunc(response.Keys, func(a, b []byte) int { return slices.Compare(a, b) })
			response.TTL = min(response.TTL, 1) // compare only whether the lease is alive
		}
		return response, err
	case *pb.LeaseKeepAliveRequest:
		return s.keepAlive(ctx, m)
	case *pb.WatchRequest:
		return nil, w.send(ctx, m)
	}
	panic("unexpected request type")
}

func (s *server) keepAlive(ctx context.Context, m *pb.LeaseKeepAliveRequest) (proto.Message, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := s.leases.LeaseKeepAlive(ctx)
	if err != nil {
		return nil, err
	}
	if err = stream.Send(m); err != nil {
		return nil, err
	}
	return stream.Recv()
}

// text formats a response without server-specific fields, and with revisions relative to the sequence.
func (s *server) text(response proto.Message) string {
	s.translate(response.ProtoReflect(), false)
	// A fresh options value omits the random spaces that prototext otherwise inserts.
	return string(must(prototext.MarshalOptions{Multiline: false}.Marshal(response)))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

var revisionFields = map[protoreflect.Name]bool{
	"revision": true, "create_revision": true, "mod_revision": true, "compact_revision": true, "start_revision": true,
	"min_mod_revision": true, "max_mod_revision": true, "min_create_revision": true, "max_create_revision": true,
}

// translate converts revisions and lease IDs from relative to absolute (outward), or back.
func (s *server) translate(m protoreflect.Message, outward bool) {
	var cleared []protoreflect.FieldDescriptor
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case f.IsList() && f.Message() != nil:
			for i := range v.List().Len() {
				s.translate(v.List().Get(i).Message(), outward)
			}
		case f.IsList():
		case f.Message() != nil:
			s.translate(v.Message(), outward)
		case f.Name() == "cluster_id" || f.Name() == "member_id" || f.Name() == "raft_term":
			cleared = append(cleared, f)
		case revisionFields[f.Name()]:
			m.Set(f, protoreflect.ValueOfInt64(s.revision(v.Int(), outward)))
		case f.Name() == "lease" && !outward && isKeyOnly(m):
			cleared = append(cleared, f) // etcd 3.7 omits it; etcd 3.6 and Holdfast do not
		case f.Name() == "lease" || f.Name() == "ID":
			m.Set(f, protoreflect.ValueOfInt64(s.lease(v.Int(), outward)))
		}
		return true
	})
	for _, f := range cleared {
		m.Clear(f)
	}
}

// isKeyOnly reports whether m is a KeyValue without a value.
func isKeyOnly(m protoreflect.Message) bool {
	kv, ok := m.Interface().(*mvccpb.KeyValue)
	return ok && len(kv.Value) == 0
}

func (s *server) revision(r int64, outward bool) int64 {
	if outward && r >= relative && r < 2*relative {
		return r - relative + s.base
	}
	if !outward && r >= s.base && r < s.base+relative {
		return r - s.base + relative
	}
	return r
}

func (s *server) lease(id int64, outward bool) int64 {
	if outward && id > 0 && id <= leasesMax {
		return id + s.leaseBase
	}
	if !outward && id > s.leaseBase && id <= s.leaseBase+leasesMax {
		return id - s.leaseBase
	}
	return id
}
