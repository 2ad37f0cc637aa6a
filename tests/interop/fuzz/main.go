// Command fuzz is a differential fuzzer. It sends random sequences of valid and invalid requests to etcd and
// Holdfast, and compares the responses field by field. Sequences that differ are minimized and printed.
package main

import (
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const progressEvery = 10_000

// fuzzer distributes sequences over several pairs of servers in parallel, because a sequence spends most of
// its time waiting for the disk or for etcd's periodic watch sync.
type fuzzer struct {
	sync.Mutex
	makers   []maker
	next     uint64 // the seed of the next sequence
	end      uint64
	found    int
	foundMax int // stop after this many differences
	show     bool
}

func main() {
	log.SetFlags(0)
	reference := flag.String("etcd", "", "comma-separated etcd endpoints (HOST:PORT)")
	tested := flag.String("holdfast", "", "Holdfast endpoints, one for each etcd endpoint")
	count := flag.Uint64("sequences", 1000, "number of sequences")
	seed := flag.Uint64("seed", uint64(time.Now().UnixNano()), "seed of the first sequence, incremented for each later one")
	foundMax := flag.Int("differences", 10, "stop after this many differences")
	without := flag.String("without", "", "comma-separated request kinds to omit, such as lease,watch")
	show := flag.Bool("show", false, "print every sequence before it runs")
	flag.Parse()

	f := &fuzzer{makers: makersWithout(*without), next: *seed, end: *seed + *count, foundMax: *foundMax, show: *show}
	var pairs sync.WaitGroup
	testedEndpoints := strings.Split(*tested, ",")
	for i, endpoint := range strings.Split(*reference, ",") {
		servers := [2]*server{connect("etcd", endpoint), connect("holdfast", testedEndpoints[i])}
		pairs.Go(func() { f.run(servers) })
	}
	pairs.Wait()
	fmt.Printf("fuzz: %d sequences from SEED=%d, %d with a difference\n", f.next-*seed, *seed, f.found)
	if f.found > 0 {
		os.Exit(1)
	}
}

// take returns the seed of the next sequence, or false when the run is over.
func (f *fuzzer) take() (uint64, bool) {
	f.Lock()
	defer f.Unlock()
	if f.next == f.end || f.found >= f.foundMax {
		return 0, false
	}
	if f.next++; (f.end-f.next)%progressEvery == 0 {
		fmt.Printf("fuzz: %d sequences left\n", f.end-f.next)
	}
	return f.next - 1, true
}

func (f *fuzzer) run(servers [2]*server) {
	for number, ok := f.take(); ok; number, ok = f.take() {
		sequence := makeSequence(rand.New(rand.NewPCG(number, 0)), f.makers)
		if f.show {
			fmt.Printf("SEED=%d:\n%s", number, print(sequence))
		}
		if first := difference(servers, sequence); first != "" {
			f.report(servers, number, sequence, first)
		}
	}
}

// report minimizes and prints a sequence that differs. If the difference does not reproduce, it prints the
// original sequence.
func (f *fuzzer) report(servers [2]*server, number uint64, sequence []request, first string) {
	shorter := shrink(sequence, func(shorter []request) bool { return difference(servers, shorter) != "" })
	text := difference(servers, shorter)
	if text == "" {
		shorter, text = sequence, first+"\n  not reproducible"
	}
	f.Lock()
	defer f.Unlock()
	f.found++
	fmt.Printf("%s\n%s\n  make conformance SUITE=fuzz SEED=%d SEQUENCES=1\n\n", print(shorter), text, number)
}

// shortestLease is slightly below the minimum lease lifetime. A sequence that runs longer, as some do on a
// busy machine, is timing-dependent.
const (
	shortestLease = 1500 * time.Millisecond
	attemptsMax   = 5
)

// difference runs the sequence on both servers and describes the first difference, or returns "".
func difference(servers [2]*server, sequence []request) string {
	for attempt := 1; ; attempt++ {
		began := time.Now()
		text := compare(servers, sequence)
		if text == "" || time.Since(began) < shortestLease || attempt == attemptsMax {
			return text
		}
	}
}

func compare(servers [2]*server, sequence []request) string {
	var responses [2][]string
	done := make(chan struct{})
	go func() {
		responses[0] = servers[0].run(sequence)
		close(done)
	}()
	responses[1] = servers[1].run(sequence)
	<-done
	for i, theirs := range responses[0] {
		if ours := responses[1][i]; ours != theirs {
			if i < len(sequence) && explained(sequence[i], ours) {
				return "" // the stores diverge from here on
			}
			name := "watches"
			if i < len(sequence) {
				name = fmt.Sprintf("request %d", i+1)
			}
			return fmt.Sprintf("%s\n  etcd:     %s\n  holdfast: %s", name, theirs, ours)
		}
	}
	return ""
}

// explained reports whether the difference is intentional. A transaction may modify each key only once, and
// Holdfast detects violations that etcd misses: open-ended deletes, and those in nested transactions.
func explained(r request, ours string) bool {
	txn, ok := r.message.(*pb.TxnRequest)
	return ok && strings.HasSuffix(ours, "duplicate key given in txn request") && hidesDelete(txn)
}

func hidesDelete(txn *pb.TxnRequest) bool {
	for _, op := range append(append([]*pb.RequestOp{}, txn.Success...), txn.Failure...) {
		if op.GetRequestTxn() != nil || string(op.GetRequestDeleteRange().GetRangeEnd()) == "\x00" {
			return true
		}
	}
	return false
}

// shrink removes requests that are not needed to reproduce the difference, from halves down to single ones.
func shrink(sequence []request, differs func([]request) bool) []request {
	for size := max(len(sequence)/2, 1); ; size = max(size/2, 1) {
		removed := false
		for at := 0; at < len(sequence); {
			end := min(at+size, len(sequence))
			shorter := append(append([]request{}, sequence[:at]...), sequence[end:]...)
			if differs(shorter) {
				sequence = shorter
				removed = true
			} else {
				at = end
			}
		}
		if size == 1 && !removed {
			return sequence
		}
	}
}
