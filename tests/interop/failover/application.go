// An application that knows nothing of failovers: it uses etcd's client with its default settings to
// hold a lock, wait for that lock in a second session, watch a prefix and write to it. For each line
// on its standard input, it prints what it has seen so far as a line of JSON.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const prefix = "written/"

type report struct {
	Lock         string   `json:"lock"` // the key of the lock that it holds
	Acknowledged []string `json:"acknowledged"`
	Watched      []string `json:"watched"`
	Errors       []string `json:"errors"` // of writes
	Losses       []string `json:"losses"` // of the watch, a session or the lock
	Renewals     int      `json:"renewals"`
	Endpoints    []string `json:"endpoints"`
}

var (
	mutex sync.Mutex
	seen  = report{Acknowledged: []string{}, Watched: []string{}, Errors: []string{}, Losses: []string{}}
)

func note(list *[]string, format string, arguments ...any) {
	mutex.Lock()
	defer mutex.Unlock()
	*list = append(*list, fmt.Sprintf(format, arguments...))
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func newSession(client *clientv3.Client) *concurrency.Session {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(20)))
	go func() {
		<-session.Done()
		note(&seen.Losses, "a session has ended")
	}()
	return session
}

func lock(client *clientv3.Client) {
	holder := concurrency.NewMutex(newSession(client), "lock")
	if err := holder.Lock(context.Background()); err != nil {
		log.Fatal(err)
	}
	seen.Lock = holder.Key()
	rival := concurrency.NewMutex(newSession(client), "lock")
	go func() {
		note(&seen.Losses, "the rival has stopped waiting: %v", rival.Lock(context.Background()))
	}()
}

func watch(client *clientv3.Client) {
	after := must(client.Get(context.Background(), prefix)).Header.Revision
	go func() {
		for response := range client.Watch(context.Background(), prefix, clientv3.WithPrefix(), clientv3.WithRev(after+1)) {
			for _, event := range response.Events {
				note(&seen.Watched, "%s", event.Kv.Key)
			}
			if response.Err() != nil {
				note(&seen.Losses, "the watch has failed: %v", response.Err())
			}
		}
		note(&seen.Losses, "the watch has ended")
	}()
}

func write(client *clientv3.Client) {
	for i := 0; ; i++ {
		key := fmt.Sprintf("%s%06d", prefix, i)
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		_, err := client.Put(ctx, key, "")
		cancel()
		if err == nil {
			note(&seen.Acknowledged, "%s", key)
		} else {
			note(&seen.Errors, "%v", err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Without other requests, the client's endpoints take their turns in a fixed rhythm.
func renewOnly(client *clientv3.Client) {
	lease := must(client.Grant(context.Background(), 5)).ID
	for range must(client.KeepAlive(context.Background(), lease)) {
		mutex.Lock()
		seen.Renewals++
		mutex.Unlock()
	}
	note(&seen.Losses, "the lease is no longer renewed")
}

func main() {
	endpoints := flag.String("endpoints", "", "comma-separated")
	user := flag.String("user", "", "NAME:PASSWORD")
	autoSync := flag.Duration("auto-sync", 0, "interval")
	isIdle := flag.Bool("idle", false, "only renew a lease")
	flag.Parse()
	name, password, _ := strings.Cut(*user, ":")
	client := must(clientv3.New(clientv3.Config{
		Endpoints: strings.Split(*endpoints, ","), Username: name, Password: password,
		AutoSyncInterval: *autoSync, Logger: zap.NewNop(),
	}))
	if *isIdle {
		must(client.Get(context.Background(), prefix))
		go renewOnly(client)
	} else {
		lock(client)
		watch(client)
		go write(client)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		mutex.Lock()
		seen.Endpoints = client.Endpoints()
		fmt.Printf("%s\n", must(json.Marshal(seen)))
		mutex.Unlock()
	}
}
