package main

// In each round of the concurrent mode, several clients use Holdfast while it deletes a range or a lease that is large
// enough to continue in the background. etcd then serves as the model: it receives the same requests one at a time, in
// the order of the revisions that Holdfast reported, and must give the same responses.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const (
	clientCount    = 8
	stepsPerClient = 60
	bulkPrefix     = "h/"
	bulkEnd        = "h0"
)

type result struct {
	step
	response message
	err      error
	floor    int64 // the highest revision that any client had seen before the request
}

func (p *pair) runRounds(g *generator) {
	for range max(1, *stepCount/(clientCount*stepsPerClient)) {
		for _, id := range g.leases {
			p.do(asRoot("LeaseGrant", &pb.LeaseGrantRequest{ID: id, TTL: longTTL}))
		}
		deletion := p.prepareDeletion(g)
		if g.oneIn(2) {
			p.do(step{method: "flush", member: g.IntN(membersMax)})
		}
		all := &pb.WatchCreateRequest{Key: openEnd, RangeEnd: openEnd, PrevKv: g.oneIn(2), Fragment: g.oneIn(2)}
		p.do(asRoot("watch", all).at(g.IntN(membersMax)))
		p.do(asRoot("watch", g.watch()).at(g.IntN(membersMax)))
		p.holdfast.await(p.holdfast.catchUp)
		p.replay(p.race(g, deletion))
		p.do(step{method: pick(g, "drain", "drain", "kill")})
		p.closeStreams(everyStream)
		for _, id := range g.leases {
			p.do(asRoot("LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: id, Keys: true}))
		}
		p.do(asRoot("Compact", &pb.CompactionRequest{Revision: g.revision()}))
		counts["rounds"]++
	}
}

// prepareDeletion writes many keys, and returns the step that deletes them.
func (p *pair) prepareDeletion(g *generator) step {
	if g.oneIn(3) {
		p.putThousands(56, sometimes(g, 2, g.lease()))
		return asRoot("DeleteRange",
			&pb.DeleteRangeRequest{Key: []byte(bulkPrefix), RangeEnd: []byte(bulkEnd), PrevKv: g.oneIn(3)})
	}
	lease := g.lease()
	p.putThousands(12, lease)
	return asRoot("LeaseRevoke", &pb.LeaseRevokeRequest{ID: lease})
}

func (p *pair) putThousands(count int, lease int64) {
	for thousand := range count {
		stem, outer := fmt.Sprintf("%s%02d", bulkPrefix, thousand), &pb.TxnRequest{}
		for hundred := range 10 {
			inner := &pb.TxnRequest{}
			for i := range 100 {
				inner.Success = append(inner.Success, op(&pb.PutRequest{Key: numbered(stem, hundred*100+i), Lease: lease}))
			}
			outer.Success = append(outer.Success, op(inner))
		}
		p.do(asRoot("Txn", outer))
	}
}

func (p *pair) race(g *generator, deletion step) (results []result) {
	var scripts [clientCount][stepsPerClient]step
	for client := range scripts {
		for i := range stepsPerClient {
			scripts[client][i] = g.concurrentStep()
		}
	}
	scripts[0][0] = deletion
	var clients sync.WaitGroup
	var lock sync.Mutex // guards results and p.revision
	for _, script := range scripts {
		clients.Go(func() {
			for _, s := range script {
				lock.Lock()
				floor := p.revision
				lock.Unlock()
				response, err := p.holdfast.call(s)
				lock.Lock()
				results = append(results, result{s, response, err, floor})
				p.revision = max(p.revision, revisionOf(response))
				lock.Unlock()
			}
		})
	}
	clients.Wait()
	return results
}

func (p *pair) replay(results []result) {
	byRevision, refused := map[int64][]result{}, []result{}
	for _, r := range results {
		counts["concurrent"]++
		if r.err != nil {
			refused = append(refused, r)
			continue
		}
		revision := revisionOf(r.response)
		if revision < r.floor && !isSerializable(r.request) {
			fail("a stale "+r.method, "%v: revision %d, after %d", r.step, revision, r.floor)
		}
		byRevision[revision] = append(byRevision[revision], r)
	}
	for _, r := range refused {
		// The other refusals do not depend on the order.
		if !says(r.err, "lease not found") && !isRefusedByDesign(r.step, r.err) {
			_, err := p.etcd.call(r.step)
			compareErrors(r.step, err, r.err)
		}
	}
	for _, revision := range slices.Sorted(maps.Keys(byRevision)) {
		group := byRevision[revision]
		slices.SortStableFunc(group, func(a, b result) int { return cmp.Compare(p.rank(a), p.rank(b)) })
		for _, r := range group {
			theirs, err := p.etcd.call(r.step)
			if says(err, "request timed out") { // etcd still applies a large deletion, so its events are compared
				counts["etcd timeouts"]++
				p.etcd.await(p.etcd.catchUp)
				theirs, err = r.response, nil
			}
			compareErrors(r.step, err, nil)
			compareResponses(r.step, theirs, r.response)
			p.observe(r.step, theirs, r.response)
		}
	}
}

// rank orders the results that have one revision, so that the request that created it comes first. A revocation's
// response does not say whether it deleted anything, so it is the writer if no other request is, and its lease has keys.
func (p *pair) rank(r result) int {
	if wrote(r.response) {
		return 0
	}
	if revoke, ok := r.request.(*pb.LeaseRevokeRequest); ok {
		lease, _ := p.etcd.call(asRoot("LeaseTimeToLive", &pb.LeaseTimeToLiveRequest{ID: revoke.ID, Keys: true}))
		if len(lease.(*pb.LeaseTimeToLiveResponse).Keys) > 0 {
			return 1
		}
	}
	return 2
}

func wrote(response message) bool {
	switch r := response.(type) {
	case *pb.PutResponse:
		return r != nil
	case *pb.DeleteRangeResponse:
		return r.GetDeleted() > 0
	case *pb.TxnResponse:
		return slices.ContainsFunc(r.GetResponses(), func(op *pb.ResponseOp) bool {
			return wrote(op.GetResponsePut()) || wrote(op.GetResponseDeleteRange()) || wrote(op.GetResponseTxn())
		})
	}
	return false
}

func isSerializable(request message) bool {
	switch r := request.(type) {
	case *pb.RangeRequest:
		return r.Serializable
	case *pb.TxnRequest:
		return !slices.ContainsFunc(slices.Concat(r.Success, r.Failure), func(op *pb.RequestOp) bool {
			return !op.GetRequestRange().GetSerializable()
		})
	}
	return false
}
