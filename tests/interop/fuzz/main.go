// Command fuzz is a differential fuzzer. It sends the same random requests, valid and invalid, to etcd and Holdfast,
// and compares the responses field by field. Each seed starts new servers on loopback, and ends at its first
// difference. The only differences that it tolerates are those in documented.go.
package main

import (
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"time"
)

type mode string

const (
	small      mode = "small"      // a few keys that collide, tiny values and many invalid requests
	large      mode = "large"      // keys up to 64 KiB, values up to 1.4 MB, thousands of keys in a revision
	auth       mode = "auth"       // users whose roles, passwords and tokens keep changing
	restart    mode = "restart"    // like large, while Holdfast's members are stopped, killed and wiped
	concurrent mode = "concurrent" // many clients at once; see concurrent.go
)

var (
	holdfastProgram = flag.String("holdfast", "", "the holdfastd to test")
	etcdProgram     = flag.String("etcd", "build/peers/etcd", "the etcd to compare it with")
	onlyMode        = flag.String("mode", "", "small, large, auth, restart or concurrent (default: each in turn)")
	firstSeed       = flag.Uint64("seed", 1, "the first seed; odd ones run three members, and multiples of 3 encrypt")
	seedCount       = flag.Uint64("seeds", 1, "the minimum number of seeds in each mode")
	duration        = flag.Duration("for", 0, "keep starting seeds for this long in each mode")
	stepCount       = flag.Int("steps", 1500, "steps for each seed")
	shrinkTime      = flag.Duration("shrink", 0, "minimize the steps that lead to a difference for up to this long")
	keep            = flag.Bool("keep", false, "keep the servers' data and logs")
)

const differencesMax = 10

// counts is what the current mode has exercised, for its summary.
var counts = map[string]int{}

func main() {
	log.SetFlags(0)
	flag.Parse()
	checkDocumented()
	modes := []mode{small, large, auth, restart, concurrent}
	if slices.Contains(modes, mode(*onlyMode)) {
		modes = []mode{mode(*onlyMode)}
	} else if *onlyMode != "" {
		log.Fatalf("fuzz: unknown mode %q", *onlyMode)
	}
	differences := 0
	for _, m := range modes {
		differences += runMode(m)
	}
	os.Exit(min(differences, 1))
}

func runMode(m mode) (differences int) {
	clear(counts)
	seed, end := *firstSeed, time.Now().Add(*duration)
	for ; (seed < *firstSeed+*seedCount || time.Now().Before(end)) && differences < differencesMax; seed++ {
		steps, found := runSeed(m, seed)
		if found == nil {
			continue
		}
		if found.class == etcdTimedOut {
			fmt.Printf("%s, seed %d: abandoned, because %s\n", m, seed, found.class)
			counts["abandoned"]++
			continue
		}
		differences++
		fmt.Printf("%s, seed %d, step %d: %s\n  %s\n", m, seed, len(steps), found.class, found.detail)
		if *shrinkTime > 0 {
			for i, s := range shrink(seed, steps, found.class) {
				fmt.Printf("  %d. %v\n", i+1, s)
			}
		}
		fmt.Printf("  tests/interop/fuzz/run %s -mode %s -seed %d -steps %d -shrink 5m\n",
			*holdfastProgram, m, seed, *stepCount)
	}
	fmt.Printf("fuzz: %s, seeds %d to %d, %d with a difference; %v\n", m, *firstSeed, seed-1, differences, counts)
	return differences
}

// runSeed returns the first difference, and the steps that led to it unless they were concurrent.
func runSeed(m mode, seed uint64) (steps []step, found *difference) {
	found = withPair(seed, func(p *pair) {
		g := newGenerator(m, seed, &p.observed)
		if m == concurrent {
			p.runRounds(g)
			return
		}
		for len(steps) < *stepCount {
			s := g.next()
			steps = append(steps, s)
			p.do(s)
		}
	})
	return steps, found
}

// shrink removes steps that are not needed to reproduce the class of difference, from halves down to single ones.
func shrink(seed uint64, steps []step, class string) []step {
	end := time.Now().Add(*shrinkTime)
	for size := len(steps) / 2; size > 0; size /= 2 {
		for at := 0; at < len(steps) && time.Now().Before(end); {
			shorter := slices.Concat(steps[:at], steps[min(at+size, len(steps)):])
			found := withPair(seed, func(p *pair) {
				for _, s := range shorter {
					p.do(s)
				}
			})
			if found != nil && found.class == class {
				steps = shorter
			} else {
				at += size
			}
		}
	}
	return steps
}

func check(err error) {
	if err != nil {
		log.Fatal("fuzz: ", err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
