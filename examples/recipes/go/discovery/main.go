// Discovery registers an instance under app/services/, and prints the live instances as they change.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"holdfast/examples/recipes/internal/recipe"
)

const prefix = "app/services/"

// stayRegistered registers again whenever the key is deleted or the lease is lost.
func stayRegistered(client *clientv3.Client, name, address string, registered func()) error {
	for {
		session, err := recipe.NewSession(client)
		if err != nil {
			return err
		}
		err = recipe.Retry(func() error {
			_, err := client.Put(client.Ctx(), prefix+name, address, clientv3.WithLease(session.Lease()))
			return err
		})
		if err == nil {
			registered()
			err = recipe.WaitDeleted(session.Ctx(), client, prefix+name)
			if err != nil && session.Ctx().Err() == nil {
				return err
			}
		} else if !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return err
		}
		session.Orphan() // its lease expires
	}
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: discovery NAME")
	}
	name := os.Args[1]
	client, err := recipe.Connect()
	if err != nil {
		log.Fatal(err)
	}
	ready := make(chan struct{})
	go func() {
		log.Fatal(stayRegistered(client, name, "http://"+name+":8080", sync.OnceFunc(func() { close(ready) })))
	}()
	<-ready
	log.Fatal(recipe.Mirror(context.Background(), client, prefix, func(instances recipe.Snapshot) {
		line := "members:"
		for _, key := range slices.Sorted(maps.Keys(instances)) {
			line += " " + strings.TrimPrefix(key, prefix)
		}
		fmt.Println(line)
	}))
}
