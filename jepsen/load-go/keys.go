package main

import (
	"fmt"
	"strings"

	"go.etcd.io/etcd/client/v3"
)

// ---- register: reads, writes and compare-and-set of single keys ----

const (
	registerKeys   = 4    // active at a time
	registerKeyOps = 1000 // operations per key before the keys are rotated
)

func registerStep(w *worker) {
	key := w.load.number()/(registerKeys*registerKeyOps)*registerKeys + w.rng.Int63n(registerKeys)
	name := fmt.Sprintf("register/%d", key)
	switch w.rng.Intn(4) {
	case 0, 1:
		registerRead(w, key, name)
	case 2:
		registerWrite(w, key, name)
	default:
		registerCas(w, key, name)
	}
}

func registerRead(w *worker, key int64, name string) {
	ctx, cancel := w.call()
	defer cancel()
	w.invoke("read", fmt.Sprintf("[%d nil]", key))
	r, err := w.client.Get(ctx, name)
	switch {
	case err != nil:
		w.fail()
	case len(r.Kvs) == 0:
		w.ok(w.invoked, r.Header.Revision)
	default:
		w.ok(fmt.Sprintf("[%d %s]", key, r.Kvs[0].Value), r.Header.Revision)
	}
}

func registerWrite(w *worker, key int64, name string) {
	value := fmt.Sprint(w.load.number())
	if putAs(w, "write", fmt.Sprintf("[%d %s]", key, value), name, value) && w.oneIn(2) {
		registerRead(w, key, name) // usually from another member
	}
}

// registerCas runs a compare-and-set whose expected value comes from an unrecorded read just before it.
func registerCas(w *worker, key int64, name string) {
	ctx, cancel := w.call()
	defer cancel()
	before, err := w.client.Get(ctx, name)
	if err != nil || len(before.Kvs) == 0 {
		return
	}
	old, value := string(before.Kvs[0].Value), fmt.Sprint(w.load.number())
	txnAs(w, "cas", fmt.Sprintf("[%d [%s %s]]", key, old, value),
		[]clientv3.Cmp{clientv3.Compare(clientv3.Value(name), "=", old)}, clientv3.OpPut(name, value))
}

// ---- set: one key per element ----

const (
	setElements = 500 // per set
	setTriesMax = 20  // for the final reads; each may take a full timeout
)

func setStep(w *worker) {
	element := w.load.number()
	set := 1 + element/setElements
	if w.oneIn(20) {
		setRead(w, set)
		return
	}
	putAs(w, "add", fmt.Sprintf("[%d %d]", set, element), fmt.Sprintf("set/%d/%d", set, element),
		fmt.Sprint(element))
}

func setRead(w *worker, set int64) bool {
	ctx, cancel := w.call()
	defer cancel()
	w.invoke("read", fmt.Sprintf("[%d nil]", set))
	r, err := w.client.Get(ctx, fmt.Sprintf("set/%d/", set), clientv3.WithPrefix())
	if err != nil {
		w.fail()
		return false
	}
	var elements strings.Builder
	for _, kv := range r.Kvs {
		// Each key is written once, so its version shows how many times the write was applied.
		elements.WriteString(strings.Repeat(string(kv.Value)+" ", int(kv.Version)))
	}
	w.ok(fmt.Sprintf("[%d [%s]]", set, elements.String()), r.Header.Revision)
	return true
}

// setFinish reads each set once, dividing them among the workers.
func setFinish(w *worker) {
	last := 1 + w.load.numbers.Load()/setElements
	tries := 0
	for set := int64(1 + w.number); set <= last; set += int64(len(w.load.workers)) {
		for !setRead(w, set) && tries < setTriesMax {
			tries++
		}
	}
}

// ---- unique: the revisions of writes to one key ----

func uniqueStep(w *worker) {
	ctx, cancel := w.call()
	defer cancel()
	w.invoke("generate", "nil")
	r, err := w.client.Put(ctx, "unique", "")
	if err != nil {
		w.failed(err)
		return
	}
	w.ok(fmt.Sprint(r.Header.Revision), r.Header.Revision)
}

// ---- complete operations; they return false on failure or an unknown outcome ----

func putAs(w *worker, f, what, key, value string) bool {
	ctx, cancel := w.call()
	defer cancel()
	w.invoke(f, what)
	r, err := w.client.Put(ctx, key, value)
	if err != nil {
		w.failed(err)
		return false
	}
	w.ok(what, r.Header.Revision)
	return true
}

func txnAs(w *worker, f, what string, compares []clientv3.Cmp, ops ...clientv3.Op) bool {
	ctx, cancel := w.call()
	defer cancel()
	w.invoke(f, what)
	r, err := w.client.Txn(ctx).If(compares...).Then(ops...).Commit()
	switch {
	case err != nil:
		w.failed(err)
	case !r.Succeeded:
		w.fail()
	default:
		w.ok(what, r.Header.Revision)
		return true
	}
	return false
}
