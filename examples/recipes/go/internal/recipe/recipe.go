// Package recipe has what the four programs share: connecting, retrying, and mirroring a prefix.
package recipe

import (
	"context"
	"errors"
	"log"
	"maps"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const (
	leaseSeconds = 10 // must outlast a Raft election
	retryDelay   = 200 * time.Millisecond
)

// Connect returns a client that is configured by etcdctl's environment variables.
func Connect() (*clientv3.Client, error) {
	tls, err := transport.TLSInfo{
		TrustedCAFile: os.Getenv("ETCDCTL_CACERT"),
		CertFile:      os.Getenv("ETCDCTL_CERT"),
		KeyFile:       os.Getenv("ETCDCTL_KEY"),
	}.ClientConfig()
	if err != nil {
		return nil, err
	}
	name, password, _ := strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
	return clientv3.New(clientv3.Config{
		Endpoints:   strings.Split(os.Getenv("ETCDCTL_ENDPOINTS"), ","),
		TLS:         tls,
		Username:    name,
		Password:    password,
		DialTimeout: 30 * time.Second,
		// Without keepalives, a request to a member that has lost power would wait for minutes.
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 3 * time.Second,
	})
}

// Retry repeats a request while the cluster is unavailable. A failed attempt may have been
// applied, so the request must be idempotent.
func Retry(request func() error) error {
	for {
		err := request()
		code := status.Code(err)
		if known := (rpctypes.EtcdError{}); errors.As(err, &known) {
			code = known.Code()
		}
		if code != codes.Unavailable {
			return err
		}
		time.Sleep(retryDelay)
	}
}

// NewSession grants a lease and keeps it alive. The session's context ends when the lease is lost,
// but in a partition that can be a second or more after the cluster has let it expire.
func NewSession(client *clientv3.Client) (session *concurrency.Session, err error) {
	err = Retry(func() error {
		session, err = concurrency.NewSession(client, concurrency.WithTTL(leaseSeconds))
		return err
	})
	return session, err
}

// WaitDeleted returns nil once the key is gone, which can happen while its lease is alive.
func WaitDeleted(ctx context.Context, client *clientv3.Client, key string) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	deleted := false
	err := Mirror(ctx, client, key, func(keys Snapshot) {
		if keys[key] == nil {
			deleted = true
			cancel()
		}
	})
	if deleted {
		return nil
	}
	return err
}

// Snapshot holds the keys under a prefix at one revision.
type Snapshot map[string]*mvccpb.KeyValue

// Mirror calls update with the keys under prefix, and again after each revision that changes
// them. It returns only when ctx ends or an error is permanent.
func Mirror(ctx context.Context, client *clientv3.Client, prefix string, update func(Snapshot)) error {
	// A member that is cut off from the leader must end the watch rather than stay silent.
	ctx = clientv3.WithRequireLeader(ctx)
	for {
		var found *clientv3.GetResponse
		err := Retry(func() (err error) {
			found, err = client.Get(ctx, prefix, clientv3.WithPrefix())
			return err
		})
		if err != nil {
			return err
		}
		keys, revision := Snapshot{}, found.Header.Revision
		for _, kv := range found.Kvs {
			keys[string(kv.Key)] = kv
		}
		update(maps.Clone(keys))

		err = Retry(func() error {
			for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(revision+1)) {
				if err := response.Err(); err != nil {
					return err
				}
				for i, event := range response.Events {
					if event.Type == clientv3.EventTypeDelete {
						delete(keys, string(event.Kv.Key))
					} else {
						keys[string(event.Kv.Key)] = event.Kv
					}
					revision = event.Kv.ModRevision
					// Never publish half of a transaction.
					if i+1 == len(response.Events) || response.Events[i+1].Kv.ModRevision != revision {
						update(maps.Clone(keys))
					}
				}
			}
			return ctx.Err()
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		// The usual cause is compaction. A permanent error makes the read fail too.
		log.Printf("reading %s again: %v", prefix, err)
		time.Sleep(retryDelay)
	}
}
