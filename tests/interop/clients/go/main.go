// Command go exercises the whole API of etcd's Go client against an empty cluster at the given endpoint. It
// prints a line for each step that passes, and exits with status 1 at the first failure.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// limit is the timeout for each step. Steps wait for events and never sleep, so it only catches hangs.
const limit = time.Minute

type step struct {
	name string
	run  func(context.Context, *clientv3.Client) error
}

// expect returns a formatted error unless ok is true.
func expect(ok bool, format string, arguments ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, arguments...)
}

func connect(endpoint, user, password string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{
		Endpoints:   []string{endpoint},
		DialTimeout: limit,
		Username:    user,
		Password:    password,
		Logger:      zap.NewNop(),
	})
}

func run(endpoint string) error {
	client, err := connect(endpoint, "", "")
	if err != nil {
		return err
	}
	defer client.Close()
	var steps []step
	for _, each := range [][]step{kvSteps, watchSteps, leaseSteps, concurrencySteps, wrapperSteps, adminSteps} {
		steps = append(steps, each...)
	}
	for _, each := range steps {
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		err := each.run(ctx, client)
		cancel()
		if err != nil {
			return fmt.Errorf("%s: %w", each.name, err)
		}
		fmt.Println(each.name)
	}
	return nil
}

func main() {
	err := errors.New("usage: go HOST:PORT")
	if len(os.Args) == 2 {
		err = run(os.Args[1])
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
