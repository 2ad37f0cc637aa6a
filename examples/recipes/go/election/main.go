// Election campaigns in app/leader, and leads until its lease is lost.
package main

import (
	"fmt"
	"log"
	"os"

	"go.etcd.io/etcd/client/v3/concurrency"

	"holdfast/examples/recipes/internal/recipe"
)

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
	if err != nil {
		log.Print(err)
	} else {
		fmt.Println("leader", name, election.Rev())
		// Do the leader's work here, under session.Ctx(), and send the token with every write.
		<-session.Done()
	}
	fmt.Println("lost")
	os.Exit(1)
}
