// Lock increments app/counter N times, each time under the lock app/lock.
package main

import (
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"holdfast/examples/recipes/internal/recipe"
)

const counter = "app/counter"

func increment(session *concurrency.Session) error {
	ctx, mutex := session.Ctx(), concurrency.NewMutex(session, "app/lock")
	if err := recipe.Retry(func() error { return mutex.Lock(ctx) }); err != nil {
		return err
	}
	// A paused process can lose the lock without noticing, so the cluster checks every request.
	fenced := func(ops ...clientv3.Op) (response *clientv3.TxnResponse, err error) {
		err = recipe.Retry(func() error {
			response, err = session.Client().Txn(ctx).If(mutex.IsOwner()).Then(ops...).Commit()
			return err
		})
		if err == nil && !response.Succeeded {
			err = errors.New("lost the lock")
		}
		return response, err
	}

	found, err := fenced(clientv3.OpGet(mutex.Key()), clientv3.OpGet(counter))
	if err != nil {
		return err
	}
	token, value := found.Responses[0].GetResponseRange().Kvs[0].CreateRevision, 0
	if kvs := found.Responses[1].GetResponseRange().Kvs; len(kvs) > 0 {
		if value, err = strconv.Atoi(string(kvs[0].Value)); err != nil {
			return err
		}
	}
	// A retry writes the same value, so it cannot count twice.
	if _, err := fenced(clientv3.OpPut(counter, strconv.Itoa(value+1))); err != nil {
		return err
	}
	fmt.Println(token, value+1)
	return recipe.Retry(func() error { return mutex.Unlock(ctx) })
}

func run(times int) error {
	client, err := recipe.Connect()
	if err != nil {
		return err
	}
	defer client.Close()
	session, err := recipe.NewSession(client)
	if err != nil {
		return err
	}
	defer session.Close() // also releases the lock after an error
	for range times {
		if err := increment(session); err != nil {
			return err
		}
	}
	return nil
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: lock N")
	}
	times, err := strconv.Atoi(os.Args[1])
	if err == nil {
		err = run(times)
	}
	if err != nil {
		log.Fatal(err)
	}
}
