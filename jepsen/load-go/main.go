// load-go is jepsen/load implemented with etcd's Go client, so that the trial also covers that client's
// retries, load balancing, sessions and automatic watch resumption.
//
//	load-go [FLAGS] WORKLOAD ENDPOINT,... WORKERS TIMEOUT_MS PACE_MS SEED EPOCH_NS HISTORY CA_FILE HAS_USERS
//
// It runs until standard input is closed, then performs the final reads and prints the operation counts.
// Each line of that input is a new list of endpoints.
package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	pauseAfterError = 20 * time.Millisecond
	dialTimeout     = 10 * time.Second
	user            = "load" // also the password
)

type workload struct {
	step   func(w *worker) // runs one operation, or a few related ones
	finish func(w *worker) // performs the final reads after the faults have healed; may be nil
}

var workloads = map[string]workload{
	"election": {step: electionStep},
	"lock":     {step: lockStep},
	"register": {step: registerStep},
	"session":  {step: sessionStep},
	"set":      {setStep, setFinish},
	"unique":   {step: uniqueStep},
	"watch":    {watchStep, watchFinish},
}

type load struct {
	workers []*worker
	timeout time.Duration
	history *history
	numbers atomic.Int64
}

// A worker is a client with one operation in flight.
type worker struct {
	load       *load
	number     int
	process    int64
	client     *clientv3.Client
	rng        *rand.Rand
	f, invoked string
	watcher    *watcher
	session    session
}

// number returns a unique number, starting at 1.
func (l *load) number() int64 {
	return l.numbers.Add(1)
}

func (w *worker) oneIn(n int) bool {
	return w.rng.Intn(n) == 0
}

func (w *worker) call() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), w.load.timeout)
}

func (l *load) run(do func(w *worker)) {
	var all sync.WaitGroup
	for _, w := range l.workers {
		all.Go(func() { do(w) })
	}
	all.Wait()
}

// ---- the command line ----

var (
	certFile  = flag.String("cert", "", "client certificate, which is read again for each connection")
	keyFile   = flag.String("key", "", "its private key")
	keepAlive = flag.Duration("keepalive", 0, "interval and timeout of gRPC's pings; 0: none")
)

func certificateLoad(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	if *certFile == "" {
		return &tls.Certificate{}, nil
	}
	certificate, err := tls.LoadX509KeyPair(*certFile, *keyFile)
	return &certificate, err
}

func tlsOf(caFile string) (*tls.Config, error) {
	if caFile == "" {
		return nil, nil
	}
	pem, err := os.ReadFile(caFile)
	pool := x509.NewCertPool()
	if err == nil && !pool.AppendCertsFromPEM(pem) {
		err = fmt.Errorf("%s: no certificate", caFile)
	}
	return &tls.Config{RootCAs: pool, GetClientCertificate: certificateLoad}, err
}

func clientOpen(endpoints []string, caFile string, hasUsers bool) (*clientv3.Client, error) {
	secure, err := tlsOf(caFile)
	if err != nil {
		return nil, err
	}
	config := clientv3.Config{Endpoints: endpoints, DialTimeout: dialTimeout, TLS: secure, Logger: zap.NewNop(),
		DialKeepAliveTime: *keepAlive, DialKeepAliveTimeout: *keepAlive}
	if hasUsers {
		config.Username, config.Password = user, user
	}
	return clientv3.New(config)
}

func numbersOf(words []string) ([]int64, error) {
	numbers := make([]int64, len(words))
	for i, word := range words {
		number, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return nil, err
		}
		numbers[i] = number
	}
	return numbers, nil
}

func run(arguments []string) error {
	if len(arguments) != 10 {
		return fmt.Errorf("usage: load-go [FLAGS] WORKLOAD ENDPOINT,... WORKERS TIMEOUT_MS PACE_MS SEED " +
			"EPOCH_NS HISTORY CA_FILE HAS_USERS")
	}
	known, isKnown := workloads[arguments[0]]
	if !isKnown {
		return fmt.Errorf("unknown workload %s", arguments[0])
	}
	numbers, err := numbersOf(arguments[2:7])
	if err != nil {
		return err
	}
	workerCount, timeoutMs, paceMs, seed, epochNs := int(numbers[0]), numbers[1], numbers[2], numbers[3], numbers[4]
	l := &load{timeout: time.Duration(timeoutMs) * time.Millisecond}
	if l.history, err = historyOpen(arguments[7], epochNs); err != nil {
		return err
	}
	for i := range workerCount {
		client, err := clientOpen(strings.Split(arguments[1], ","), arguments[8], arguments[9] == "1")
		if err != nil {
			return err
		}
		defer client.Close()
		l.workers = append(l.workers, &worker{load: l, number: i, process: int64(i), client: client,
			rng: rand.New(rand.NewSource(seed*1000 + int64(i)))})
	}
	var stops atomic.Bool
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			for _, w := range l.workers {
				w.client.SetEndpoints(strings.Split(lines.Text(), ",")...)
			}
		}
		stops.Store(true)
	}()
	l.run(func(w *worker) {
		for !stops.Load() {
			known.step(w)
			time.Sleep(time.Duration(w.rng.Int63n(2*paceMs+1)) * time.Millisecond)
		}
	})
	if known.finish != nil {
		l.run(known.finish)
	}
	if err := l.history.close(); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(map[string]int{
		"ok": l.history.ends["ok"], "fail": l.history.ends["fail"], "info": l.history.ends["info"]})
}

func main() {
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "load-go:", err)
		os.Exit(1)
	}
}
