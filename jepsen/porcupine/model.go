package main

import (
	"sort"
	"strings"

	"github.com/anishathalye/porcupine"
)

// state models etcd as its clients see it: keys with values, and a revision that every write increases. The
// keys are serialized into a string so that states can be compared with ==.
type state struct {
	keys     string // "1=[3 4]\n2=5\n", in order
	revision int64
}

func keysOf(s string) map[string]string {
	keys := map[string]string{}
	for _, line := range strings.Split(s, "\n") {
		if key, value, ok := strings.Cut(line, "="); ok {
			keys[key] = value
		}
	}
	return keys
}

func textOf(keys map[string]string) string {
	lines := make([]string, 0, len(keys))
	for key, value := range keys {
		lines = append(lines, key+"="+value+"\n")
	}
	sort.Strings(lines)
	return strings.Join(lines, "")
}

func appended(list, element string) string {
	if list == "nil" {
		return "[" + element + "]"
	}
	return strings.TrimSuffix(list, "]") + " " + element + "]"
}

// apply executes the parts of an operation in order. ok is false if the response is impossible in this state.
// If the operation got no response, a read of nil matches any value.
func apply(keys map[string]string, parts []part, isKnown bool) (ok, wrote bool) {
	for _, p := range parts {
		key := text(p.key)
		now, exists := keys[key]
		if !exists {
			now = "nil"
		}
		switch p.f {
		case "read":
			if now != p.value && (isKnown || p.value != "nil") {
				return false, false
			}
			continue
		case "cas":
			if now != p.old {
				return false, false
			}
			keys[key] = p.value
		case "write":
			keys[key] = p.value
		case "append":
			keys[key] = appended(now, p.value)
		}
		wrote = true
	}
	return true, wrote
}

func step(from, in, out any) (bool, any) {
	s, response := from.(state), out.(output)
	parts := in.(input).parts
	if response.known {
		parts = response.parts
	}
	keys := keysOf(s.keys)
	ok, wrote := apply(keys, parts, response.known)
	if !ok {
		return false, s
	}
	newest := s.revision
	if wrote {
		newest++
	}
	if response.known {
		if response.revision < newest {
			return false, s
		}
		newest = response.revision
	}
	if wrote {
		return true, state{textOf(keys), newest}
	}
	return true, state{s.keys, newest}
}

// partition splits the history into groups of operations that share no keys, which are checked separately.
func partition(all []porcupine.Operation) [][]porcupine.Operation {
	parent := map[int64]int64{}
	var find func(key int64) int64
	find = func(key int64) int64 {
		up, ok := parent[key]
		if !ok || up == key {
			return key
		}
		parent[key] = find(up)
		return parent[key]
	}
	for _, op := range all {
		parts := op.Input.(input).parts
		for _, p := range parts {
			parent[find(p.key)] = find(parts[0].key)
		}
	}
	groups := map[int64][]porcupine.Operation{}
	for _, op := range all {
		group := find(op.Input.(input).parts[0].key)
		groups[group] = append(groups[group], op)
	}
	parted := make([][]porcupine.Operation, 0, len(groups))
	for _, group := range groups {
		parted = append(parted, group)
	}
	return parted
}

var model = porcupine.Model{
	Partition: partition,
	Init:      func() any { return state{} },
	Step:      step,
}
