// Increments a counter with a compare-and-swap, registers a key with a lease, and watches a prefix.
package main

import (
	"context"
	"fmt"
	"log"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func increment(ctx context.Context, client *clientv3.Client, key string) (int, error) {
	for {
		found, err := client.Get(ctx, key)
		if err != nil {
			return 0, err
		}
		count, revision := 0, int64(0)
		if len(found.Kvs) > 0 {
			count, _ = strconv.Atoi(string(found.Kvs[0].Value))
			revision = found.Kvs[0].ModRevision
		}
		done, err := client.Txn(ctx).
			If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
			Then(clientv3.OpPut(key, strconv.Itoa(count+1))).Commit()
		if err != nil || done.Succeeded {
			return count + 1, err
		}
	}
}

func run(ctx context.Context) error {
	client, err := clientv3.New(clientv3.Config{
		Endpoints: []string{"127.0.0.1:2379", "127.0.0.1:22379", "127.0.0.1:32379"}})
	if err != nil {
		return err
	}
	defer client.Close()
	visits, err := increment(ctx, client, "visits")
	if err != nil {
		return err
	}
	fmt.Println("visits:", visits)

	services, err := client.Get(ctx, "services/", clientv3.WithPrefix())
	if err != nil {
		return err
	}
	lease, err := client.Grant(ctx, 10) // seconds
	if err != nil {
		return err
	}
	if _, err = client.KeepAlive(ctx, lease.ID); err != nil { // renews the lease until ctx is done
		return err
	}
	if _, err = client.Put(ctx, "services/web/1", "http://10.0.0.7/", clientv3.WithLease(lease.ID)); err != nil {
		return err
	}
	changes := client.Watch(ctx, "services/", clientv3.WithPrefix(), clientv3.WithRev(services.Header.Revision+1))
	for _, event := range (<-changes).Events {
		fmt.Println(string(event.Kv.Key))
	}
	return nil
}

func main() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}
