package main

import (
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
)

// Each line is TYPE PROCESS F VALUE [REVISION].
func history(lines string) string {
	var edn strings.Builder
	for _, line := range strings.Split(strings.TrimSpace(lines), "\n") {
		words := strings.SplitN(strings.TrimSpace(line), " ", 4)
		value, revision, hasRevision := strings.Cut(words[3], " @")
		edn.WriteString("{:type :" + words[0] + ", :process " + words[1] + ", :f :" + words[2] +
			", :value " + value)
		if hasRevision {
			edn.WriteString(", :revision " + revision)
		}
		edn.WriteString("}\n")
	}
	return edn.String()
}

func TestModel(t *testing.T) {
	rows := []struct {
		rule, lines string
		want        porcupine.CheckResult
	}{
		{"a read sees the preceding write", `
			invoke 1 write [1 5]
			ok 1 write [1 5] @2
			invoke 2 read [1 nil]
			ok 2 read [1 5] @2`, porcupine.Ok},
		{"a stale read", `
			invoke 1 write [1 5]
			ok 1 write [1 5] @2
			invoke 2 read [1 nil]
			ok 2 read [1 nil] @2`, porcupine.Illegal},
		{"a write of unknown outcome may happen much later", `
			invoke 1 write [1 5]
			info 1 write [1 5]
			invoke 2 read [1 nil]
			ok 2 read [1 nil] @1
			invoke 2 read [1 nil]
			ok 2 read [1 5] @2`, porcupine.Ok},
		{"but once seen it cannot disappear", `
			invoke 1 write [1 5]
			info 1 write [1 5]
			invoke 2 read [1 nil]
			ok 2 read [1 5] @2
			invoke 2 read [1 nil]
			ok 2 read [1 nil] @2`, porcupine.Illegal},
		{"a chain of writes of unknown outcome, of which only the last is read", `
			invoke 1 write [1 5]
			invoke 2 cas [1 [5 6]]
			invoke 3 cas [1 [6 7]]
			info 1 write [1 5]
			info 2 cas [1 [5 6]]
			info 3 cas [1 [6 7]]
			invoke 4 read [1 nil]
			ok 4 read [1 7] @4`, porcupine.Ok},
		{"such a chain with a failed link", `
			invoke 1 write [1 5]
			invoke 2 cas [1 [5 6]]
			invoke 3 cas [1 [6 7]]
			info 1 write [1 5]
			fail 2 cas [1 [5 6]]
			info 3 cas [1 [6 7]]
			invoke 4 read [1 nil]
			ok 4 read [1 7] @4`, porcupine.Illegal},
		{"such a chain that nobody reads need not have happened", `
			invoke 2 cas [1 [5 6]]
			invoke 3 cas [1 [6 7]]
			info 2 cas [1 [5 6]]
			info 3 cas [1 [6 7]]`, porcupine.Ok},
		{"a failed write has no effect", `
			invoke 1 write [1 5]
			fail 1 write [1 5]
			invoke 2 read [1 nil]
			ok 2 read [1 5] @2`, porcupine.Illegal},
		{"a cas succeeds with the wrong expected value", `
			invoke 1 write [1 5]
			ok 1 write [1 5] @2
			invoke 1 cas [1 [4 6]]
			ok 1 cas [1 [4 6]] @3`, porcupine.Illegal},
		{"two writes share a revision", `
			invoke 1 write [1 5]
			ok 1 write [1 5] @3
			invoke 1 write [1 6]
			ok 1 write [1 6] @3`, porcupine.Illegal},
		{"lists in transactions", `
			invoke 1 txn [[:append 1 5] [:append 2 6]]
			ok 1 txn [[:append 1 5] [:append 2 6]] @2
			invoke 1 txn [[:append 1 7] [:r 2 nil]]
			ok 1 txn [[:append 1 7] [:r 2 [6]]] @3
			invoke 1 txn [[:r 1 nil]]
			ok 1 txn [[:r 1 [5 7]]] @3`, porcupine.Ok},
		{"a partly applied transaction", `
			invoke 1 txn [[:append 1 5] [:append 2 6]]
			info 1 txn [[:append 1 5] [:append 2 6]]
			invoke 2 txn [[:r 1 nil] [:r 2 nil]]
			ok 2 txn [[:r 1 [5]] [:r 2 nil]] @2`, porcupine.Illegal},
	}
	for _, row := range rows {
		all, err := historyRead(strings.NewReader(history(row.lines)))
		if err != nil {
			t.Fatalf("%s: %v", row.rule, err)
		}
		if got := porcupine.CheckOperationsTimeout(model, all, timeMax); got != row.want {
			t.Errorf("%s: %v, not %v", row.rule, got, row.want)
		}
	}
}
