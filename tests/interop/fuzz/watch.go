package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/status"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const watchIDs = 16

// watches holds a sequence's single watch stream and everything received on it.
type watches struct {
	server   *server
	stream   pb.Watch_WatchClient
	cancel   context.CancelFunc
	received chan *pb.WatchResponse
	failed   error
	horizon  int64          // the highest start revision of any watch
	active   map[int64]bool // watches that were created and not canceled
	forgot   map[int64]bool // compacted watches that the client has canceled too
	logs     [watchIDs]strings.Builder
}

func (w *watches) open(ctx context.Context) error {
	var err error
	ctx, w.cancel = context.WithCancel(ctx)
	if w.stream, err = w.server.watch.Watch(ctx); err != nil {
		return err
	}
	w.received = make(chan *pb.WatchResponse, 1024)
	w.active = map[int64]bool{}
	w.forgot = map[int64]bool{}
	go func() {
		defer close(w.received)
		for {
			response, err := w.stream.Recv()
			if err != nil {
				w.failed = err
				return
			}
			w.received <- response
		}
	}()
	return nil
}

// send waits until the watch is created or canceled, so that it sees the same changes on both servers.
func (w *watches) send(ctx context.Context, request *pb.WatchRequest) error {
	if w.stream == nil {
		if err := w.open(ctx); err != nil {
			return err
		}
	}
	canceled := request.GetCancelRequest()
	if canceled != nil {
		if err := w.settle(ctx); err != nil {
			return err
		}
	} else {
		w.horizon = max(w.horizon, request.GetCreateRequest().StartRevision)
	}
	if w.stream.Send(request) != nil || canceled != nil && !w.active[canceled.WatchId] {
		return nil // a stream error is logged later, and canceling an unknown watch gets no response
	}
	for response := range w.received {
		w.record(response)
		if canceled != nil && response.Canceled || response.Created && response.Canceled {
			return nil
		}
		if response.Created {
			break
		}
	}
	if canceled != nil || request.GetCreateRequest().StartRevision == 0 {
		return nil
	}
	// etcd syncs watchers periodically. Only then does it reject a compacted start revision and free the ID.
	return w.settle(ctx)
}

// settle waits for a progress notification, which proves that all earlier events have been delivered. A
// server ignores the request while a watch lags, so it is repeated. It is also ignored while a watch starts
// at a future revision, so settle first writes until that revision is reached.
func (w *watches) settle(ctx context.Context) error {
	if len(w.active) == 0 {
		return nil
	}
	current, err := w.server.kv.Put(ctx, &pb.PutRequest{Key: []byte("settled")})
	for err == nil && current.Header.Revision < w.horizon {
		current, err = w.server.kv.Put(ctx, &pb.PutRequest{Key: []byte("settled")})
	}
	if err != nil {
		return err
	}
	progress := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}}
	for len(w.active) > 0 {
		if w.stream.Send(progress) != nil {
			return nil
		}
		again := time.After(20 * time.Millisecond)
		for waits := true; waits && len(w.active) > 0; {
			select {
			case response, open := <-w.received:
				if !open {
					return nil
				}
				isProgress := response.WatchId == -1 && len(response.Events) == 0 && !response.Created && !response.Canceled
				if isProgress && response.Header.Revision >= current.Header.Revision {
					return nil
				}
				if !isProgress {
					w.record(response)
				}
			case <-again:
				waits = false
			}
		}
	}
	return nil
}

// record appends a response to its watch's log. How events are batched into responses is not compared.
func (w *watches) record(response *pb.WatchResponse) {
	if response.Created {
		w.active[response.WatchId] = !response.Canceled
		delete(w.forgot, response.WatchId)
	} else if w.forgot[response.WatchId] {
		return
	}
	if response.Canceled {
		delete(w.active, response.WatchId)
	}
	if response.CompactRevision != 0 {
		w.forget(response.WatchId)
	}
	slot := (response.WatchId + watchIDs) % watchIDs
	log := &w.logs[slot]
	for _, event := range response.Events {
		fmt.Fprintf(log, "%s; ", w.server.text(event))
	}
	if response.Created || response.Canceled || response.CompactRevision != 0 {
		fmt.Fprintf(log, "id %d created %t canceled %t compacted %d %q; ", response.WatchId, response.Created,
			response.Canceled, w.server.revision(response.CompactRevision, false), response.CancelReason)
	}
}

// forget cancels a compacted watch. etcd has already stopped it, but ignores progress requests until the
// client cancels it too.
func (w *watches) forget(id int64) {
	w.forgot[id] = true
	w.stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
		CancelRequest: &pb.WatchCancelRequest{WatchId: id}}})
}

func (w *watches) finish(ctx context.Context) []string {
	logs := make([]string, watchIDs+1)
	if w.stream == nil {
		return logs
	}
	if err := w.settle(ctx); err != nil {
		logs[watchIDs] = err.Error()
	}
	w.cancel()
	for range w.received {
	}
	if w.failed != nil && status.Code(w.failed).String() != "Canceled" {
		logs[watchIDs] = w.failed.Error()
	}
	for i := range watchIDs {
		logs[i] = w.logs[i].String()
	}
	return logs
}
