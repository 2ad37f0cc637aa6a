// Election campaigns in app/leader, and leads until its lease or its key is lost.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"holdfast/examples/recipes/internal/recipe"
)

const (
	renewInterval = 2 * time.Second // and the timeout of one renewal
	retryDelay    = 200 * time.Millisecond
	stopMargin    = time.Second // for clock drift, and for the leader's work to stop
)

// renew returns the time until which it is safe to lead. It counts from the request, because the
// response may be delayed, and retries until ctx ends.
func renew(ctx context.Context, session *concurrency.Session) (time.Time, error) {
	for ctx.Err() == nil {
		sent := time.Now()
		attempt, cancel := context.WithTimeout(ctx, renewInterval)
		response, err := session.Client().KeepAliveOnce(attempt, session.Lease())
		cancel()
		if err == nil {
			return sent.Add(time.Duration(response.TTL)*time.Second - stopMargin), nil
		}
		time.Sleep(retryDelay)
	}
	return time.Time{}, ctx.Err()
}

// leadership returns a context that ends when the key is deleted, and before the lease can expire.
// In a partition, the session's own context ends only after a successor may have started.
func leadership(session *concurrency.Session, key string) (context.Context, error) {
	deadline, err := renew(session.Ctx(), session)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(session.Ctx())
	expiry := time.AfterFunc(time.Until(deadline), stop)
	go func() {
		for {
			time.Sleep(renewInterval)
			deadline, err := renew(ctx, session)
			if err != nil {
				return
			}
			expiry.Reset(time.Until(deadline))
		}
	}()
	go func() {
		defer stop()
		if err := recipe.WaitDeleted(ctx, session.Client(), key); err != nil && ctx.Err() == nil {
			log.Print(err)
		}
	}()
	return ctx, nil
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: election NAME")
	}
	name := os.Args[1]
	client, err := recipe.Connect()
	if err != nil {
		log.Fatal(err)
	}
	session, err := recipe.NewSession(client)
	if err != nil {
		log.Fatal(err)
	}
	election := concurrency.NewElection(session, "app/leader")
	err = recipe.Retry(func() error {
		if err := election.Campaign(session.Ctx(), name); err != nil {
			return err
		}
		// Campaign also succeeds if our own key expired while it waited. Proclaim does not.
		return election.Proclaim(session.Ctx(), name)
	})
	var ctx context.Context
	if err == nil {
		ctx, err = leadership(session, election.Key())
	}
	if err != nil {
		log.Print(err)
	} else {
		fmt.Println("leader", name, election.Rev())
		// Do the leader's work here, under ctx, and send the token with every write.
		<-ctx.Done()
	}
	fmt.Println("lost")
	os.Exit(1)
}
