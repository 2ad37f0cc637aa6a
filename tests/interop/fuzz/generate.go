package main

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
)

// A generator makes the steps of one seed. Each seed has its own mix of key shapes, value sizes and request weights.
// This file has the fields of requests, generate_kv.go the key-value requests, and generate_steps.go the mix.
type generator struct {
	*rand.Rand
	mode       mode
	observed   *observed
	stems      []string // the prefixes of all keys
	spread     int      // the number of numbered keys under a stem
	largeOneIn int
	leases     []int64
	weights    [32]int // multiplies the weight of each choice
	lockCount  int
	setUp      []step // precedes the random steps
}

func newGenerator(m mode, seed uint64, o *observed) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(m[0]))), mode: m, observed: o}
	g.spread, g.largeOneIn = pick(g, 3, 40, 700, 2500), pick(g, 8, 40, 400)
	g.leases = []int64{1, 2, 256, -5, math.MaxInt64, math.MinInt64 + 1}
	g.stems = []string{"a/", pick(g, "a", "b/", "\x00", "\xff\xff", "/registry/pods/")}
	for i := range g.weights {
		g.weights[i] = pick(g, 1, 2, 2, 6)
	}
	switch m {
	case small:
		g.spread = 3
	case auth:
		g.spread, g.setUp = 3, authSetUp()
		g.addLongStems(g.IntN(2))
	case large, restart:
		g.addLongStems(g.IntN(5))
	case concurrent:
		g.spread, g.largeOneIn, g.leases = pick(g, 40, 700), 200, []int64{1, 2, 3}
		g.addLongStems(g.IntN(2))
		g.stems = append(g.stems, bulkPrefix+"00", bulkPrefix+"05", bulkPrefix+"11")
	}
	return g
}

// addLongStems favours the lengths at which the store must split a key, since LMDB's are limited to 511 bytes.
func (g *generator) addLongStems(count int) {
	fill := pick(g, "k", "\x00", "\xff", "k\x00")
	for range count {
		length := pick(g, 128, 256, 400, 448, 448, 480, 500, 500, 511, 896, 1024, 1344, 4080) - g.IntN(6)
		if g.spread <= 3 && g.mode != auth && g.oneIn(3) {
			length = pick(g, 16380, 65534)
		}
		g.stems = append(g.stems, strings.Repeat(fill, length)[:length])
	}
}

func pick[T any](g *generator, values ...T) T { return values[g.IntN(len(values))] }

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

// sometimes returns the value with probability 1/n, and the zero value otherwise.
func sometimes[T any](g *generator, n int, value T) (zero T) {
	if g.oneIn(n) {
		return value
	}
	return zero
}

// risky is oneIn for choices that may get a request refused. A refusal has no revision by which to order it among
// concurrent requests.
func (g *generator) risky(n int) bool { return g.mode != concurrent && g.oneIn(n) }

// malformed decides whether to make a field invalid.
func (g *generator) malformed() bool { return g.mode == small && g.oneIn(40) }

func numbered(stem string, number int) []byte { return fmt.Appendf(nil, "%s%04d", stem, number) }

func (g *generator) key() []byte {
	switch stem := pick(g, g.stems...); {
	case g.malformed() || g.risky(200):
		return nil
	case g.mode == small:
		return []byte(pick(g, "a", "a", "b", "b", "c", "d", "a/0001", "a/0002", "\x00", "\xff"))
	case g.oneIn(3):
		for range g.IntN(4) {
			stem += pick(g, "\x00", "\xff", "k")
		}
		return []byte(stem)
	default:
		return numbered(stem, g.IntN(pick(g, 3, g.spread)))
	}
}

func (g *generator) keyRange() (key, end []byte) {
	key, stem := g.key(), pick(g, g.stems...)
	switch g.IntN(10) {
	case 0:
		return pick(g, key, openEnd), openEnd
	case 1, 2:
		return []byte(stem), []byte(stem + ":")
	case 3:
		return key, append(slices.Clone(key), 0)
	case 4, 5:
		if end = g.key(); bytes.Compare(key, end) > 0 && !g.oneIn(8) {
			return end, key
		}
		return key, end
	case 6:
		first := g.IntN(g.spread)
		return numbered(stem, first), numbered(stem, first+pick(g, 2, 30, 499, 500, 501))
	}
	return key, nil
}

// bytes returns a value that is more or less compressible, and may look as if it were compressed already.
func (g *generator) bytes(size int) []byte {
	const zstdFrame = "\x28\xb5\x2f\xfd\x20\x01\x09\x00\x00x"
	text := pick(g, "\x00", `{"metadata":{"name":"web","namespace":"default"},`, zstdFrame)
	value := bytes.Repeat([]byte(text), size/len(text)+1)[:size]
	noise, alphabet := pick(g, 0, 4, size/2, size*7/8-12, size), pick(g, 256, 256, 128, 16)
	for i := max(size-noise, 0); i < size; i++ {
		value[i] = byte(g.IntN(alphabet))
	}
	return value
}

// value favours the sizes of pages, frames and buffers.
func (g *generator) value() []byte {
	switch {
	case g.mode == small:
	case g.risky(g.largeOneIn * 4):
		return g.bytes(pick(g, 256<<10, 700_000, 900_000, 1<<20, 1_400_000) + g.IntN(5) - 2)
	case g.oneIn(g.largeOneIn):
		return g.bytes(pick(g, 8160, 8<<10, 16<<10, 64<<10, 128<<10) + g.IntN(5) - 2)
	case g.oneIn(2):
		return g.bytes(pick(g, 383, 384, 385, 1000+g.IntN(40), 3990+g.IntN(120), g.IntN(5000)))
	}
	return []byte(pick(g, "", "1", "2", "\x00", "\x00\xff"))
}

func (g *generator) revision() int64 {
	oldest, now := max(g.observed.compacted, 1), g.observed.revision
	switch {
	case g.mode == concurrent:
		return max(oldest, now-g.Int64N(20))
	case g.oneIn(4):
		return pick(g, oldest, oldest, oldest-1, oldest+1, now, now, now+1, now+3, -1, -2, math.MaxInt64)
	}
	return oldest + g.Int64N(now-oldest+1)
}

func (g *generator) lease() int64 { return pick(g, g.leases...) }
