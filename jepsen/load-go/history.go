package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// history records the workers' operations in the format of jepsen/load/load.c, one line per event.
type history struct {
	lock    sync.Mutex
	file    *os.File
	out     *bufio.Writer
	epochNs int64
	index   int
	ends    map[string]int
}

func historyOpen(path string, epochNs int64) (*history, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, err
	}
	return &history{file: file, out: bufio.NewWriter(file), epochNs: epochNs, ends: map[string]int{}}, nil
}

// nowNs reads CLOCK_MONOTONIC, which the other programs of a trial also use.
func nowNs() int64 {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		panic(err)
	}
	return now.Nano()
}

func (h *history) add(w *worker, end, value string, revision int64) {
	h.lock.Lock()
	defer h.lock.Unlock()
	fmt.Fprintf(h.out, "{:type :%s, :f :%s, :value %s, :process %d, :time %d, :index %d",
		end, w.f, value, w.process, nowNs()-h.epochNs, h.index)
	if revision > 0 {
		fmt.Fprintf(h.out, ", :revision %d", revision)
	}
	fmt.Fprintln(h.out, "}")
	h.index++
	h.ends[end]++
}

func (h *history) close() error {
	return errors.Join(h.out.Flush(), h.file.Close())
}

// ---- recording operations ----

func (w *worker) invoke(f, value string) {
	w.f, w.invoked = f, value
	w.load.history.add(w, "invoke", value, 0)
}

func (w *worker) ok(value string, revision int64) {
	w.load.history.add(w, "ok", value, revision)
}

// fail records that the operation had no effect.
func (w *worker) fail() {
	w.load.history.add(w, "fail", w.invoked, 0)
}

// failed records a write that returned an error. After an unknown outcome, the worker becomes a new process.
func (w *worker) failed(err error) {
	if isRefusal(err) {
		w.fail()
	} else {
		w.load.history.add(w, "info", w.invoked, 0)
		w.process += int64(len(w.load.workers))
	}
	time.Sleep(pauseAfterError)
}

// isRefusal reports whether the error guarantees that the request had no effect.
func isRefusal(err error) bool {
	code := status.Code(err)
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		code = known.Code()
	}
	switch code {
	case codes.InvalidArgument, codes.NotFound, codes.FailedPrecondition, codes.OutOfRange,
		codes.ResourceExhausted, codes.Unimplemented:
		return true
	}
	return false
}
