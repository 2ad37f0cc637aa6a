package main

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/anishathalye/porcupine"
)

// A part is an operation's effect on one key. Values are EDN text; "nil" means that the key is absent.
type part struct {
	f     string // read, write, append or cas
	key   int64
	value string // the value written or read
	old   string // the expected value of a cas
}

type input struct {
	parts []part
}

type output struct {
	known    bool // false if no response was received
	revision int64
	parts    []part
}

func text(value any) string {
	switch v := value.(type) {
	case nil:
		return "nil"
	case []any:
		words := make([]string, len(v))
		for i, element := range v {
			words[i] = text(element)
		}
		return "[" + strings.Join(words, " ") + "]"
	}
	return fmt.Sprint(value)
}

// partsOf parses an operation's :value. In `register` it is [key value], or [key [old new]] for a cas. In
// `txn` it is [[f key value] ...].
func partsOf(f keyword, value any) ([]part, error) {
	names := map[keyword]string{"r": "read", "w": "write", "append": "append"}
	row, ok := value.([]any)
	if ok && f != "txn" {
		row = []any{append([]any{f}, row...)}
		names = map[keyword]string{"read": "read", "write": "write", "cas": "cas"}
	}
	parts := []part{}
	for _, element := range row {
		words, isRow := element.([]any)
		if !isRow || len(words) != 3 {
			return nil, fmt.Errorf("%s is not an operation on a key", text(element))
		}
		name, _ := words[0].(keyword)
		key, isNumber := words[1].(int64)
		p := part{f: names[name], key: key, value: text(words[2])}
		if both, isPair := words[2].([]any); p.f == "cas" && isPair && len(both) == 2 {
			p.old, p.value = text(both[0]), text(both[1])
		}
		if !ok || p.f == "" || !isNumber {
			return nil, fmt.Errorf("%s is not an operation on a key", text(element))
		}
		parts = append(parts, p)
	}
	return parts, nil
}

// historyRead parses a history, using line numbers as time. It drops failed operations and reads without a
// response. A write of unknown outcome may take effect at any later time.
func historyRead(from io.Reader) ([]porcupine.Operation, error) {
	var all []porcupine.Operation
	open := map[int64]int{}
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, 64<<20)
	for at := int64(1); lines.Scan(); at++ {
		value, err := (&reader{text: lines.Text()}).value()
		event, _ := value.(map[keyword]any)
		if err != nil || event == nil {
			return nil, fmt.Errorf("line %d: %v", at, err)
		}
		f, _ := event["f"].(keyword)
		process, _ := event["process"].(int64)
		parts, err := partsOf(f, event["value"])
		if err != nil {
			return nil, fmt.Errorf("line %d: %v", at, err)
		}
		i, isOpen := open[process]
		switch event["type"] {
		case keyword("invoke"):
			open[process] = len(all)
			all = append(all, porcupine.Operation{ClientId: int(process), Input: input{parts},
				Call: at, Output: output{}, Return: math.MaxInt64})
			continue
		case keyword("ok"):
			revision, _ := event["revision"].(int64)
			if isOpen {
				all[i].Output = output{known: true, revision: revision, parts: parts}
				all[i].Return = at
			}
		case keyword("fail"):
			if isOpen {
				all[i].Input = input{}
			}
		}
		delete(open, process)
	}
	return withEffect(all), lines.Err()
}

// withEffect drops the writes of unknown outcome whose values were never observed. Written values are unique,
// so such a write may never have happened, and the search is shorter without it. A cas that did happen has
// observed its expected value even if it got no response, so keeping one operation can require another.
func withEffect(all []porcupine.Operation) []porcupine.Operation {
	seen := map[string]bool{}
	happened := make([]bool, len(all))
	for hasGrown := true; hasGrown; {
		hasGrown = false
		for i, op := range all {
			if happened[i] || !hasHappened(op, seen) {
				continue
			}
			happened[i], hasGrown = true, true
			for _, p := range op.Input.(input).parts {
				seen[p.old] = true
			}
			for _, p := range op.Output.(output).parts {
				if p.f == "read" {
					for _, word := range strings.Fields(strings.Trim(p.value, "[]")) {
						seen[word] = true
					}
				}
			}
		}
	}
	var kept []porcupine.Operation
	for i, op := range all {
		if happened[i] {
			kept = append(kept, op)
		}
	}
	return kept
}

func hasHappened(op porcupine.Operation, seen map[string]bool) bool {
	for _, p := range op.Input.(input).parts {
		if p.f != "read" && seen[p.value] {
			return true
		}
	}
	return op.Output.(output).known
}
