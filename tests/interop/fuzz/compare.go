package main

import (
	"fmt"
	"strings"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// These fields differ between any two clusters, so only their presence is compared.
var opaqueFields = map[protoreflect.Name]bool{
	"cluster_id": true, "member_id": true, "raft_term": true, "token": true, "hash": true, "members": true,
	"dbSize": true, "dbSizeInUse": true, "leader": true, "raftIndex": true, "raftTerm": true, "raftAppliedIndex": true,
}

func outcome(err error) string {
	return strings.TrimSpace(status.Code(err).String() + " " + status.Convert(err).Message())
}

// says reports whether the error contains any of the texts.
func says(err error, texts ...string) bool {
	for _, text := range texts {
		if err != nil && strings.Contains(err.Error(), text) {
			return true
		}
	}
	return false
}

func compareErrors(s step, theirs, ours error) {
	if says(theirs, "request timed out") {
		fail(etcdTimedOut, "%v", s)
	}
	if outcome(theirs) != outcome(ours) && !isOtherErrorByDesign(s, theirs, ours) {
		fail(fmt.Sprintf("%s: etcd: %s; Holdfast: %s", s.method, outcome(theirs), outcome(ours)), "%v", s)
	}
}

func compareResponses(s step, theirs, ours message) {
	normalize(s.request, theirs)
	normalize(s.request, ours)
	if path, detail := firstDifference(theirs.ProtoReflect(), ours.ProtoReflect()); path != "" {
		fail(s.method+path, "%v%s", s, detail)
	}
}

// firstDifference returns the path of the first field that differs, and both values.
func firstDifference(theirs, ours protoreflect.Message) (path, detail string) {
	fields := theirs.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		a, b := theirs.Get(f), ours.Get(f)
		inBoth := theirs.Has(f) && ours.Has(f)
		switch {
		case !theirs.Has(f) && !ours.Has(f):
		case inBoth && f.Message() != nil && !f.IsList():
			path, detail = firstDifference(a.Message(), b.Message())
		case inBoth && opaqueFields[f.Name()]:
		case inBoth && f.Message() != nil && a.List().Len() == b.List().Len():
			for j := 0; j < a.List().Len() && detail == ""; j++ {
				if x, y := a.List().Get(j).Message(), b.List().Get(j).Message(); !proto.Equal(x.Interface(), y.Interface()) {
					path, detail = firstDifference(x, y)
				}
			}
		case !inBoth || !a.Equal(b):
			detail = fmt.Sprintf("\n  etcd:     %.1000s\n  Holdfast: %.1000s", show(theirs.Interface()), show(ours.Interface()))
		}
		if detail != "" {
			return "." + string(f.Name()) + path, detail
		}
	}
	return "", ""
}

// show formats a message, abbreviating long lists and values.
func show(m message) string {
	if m == nil {
		return ""
	}
	var parts []string
	fields := m.ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); m.ProtoReflect().Has(f) {
			parts = append(parts, string(f.Name())+":"+showValue(m.ProtoReflect().Get(f)))
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

func showValue(value protoreflect.Value) string {
	const itemsMax, bytesMax = 6, 24
	switch v := value.Interface().(type) {
	case protoreflect.List:
		var parts []string
		for i := range min(v.Len(), itemsMax) {
			parts = append(parts, showValue(v.Get(i)))
		}
		if v.Len() > itemsMax {
			parts = append(parts, fmt.Sprint("… of ", v.Len()))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case protoreflect.Message:
		return show(v.Interface())
	case []byte:
		if len(v) > bytesMax {
			return fmt.Sprintf("%q…%q(%d)", v[:4], v[len(v)-6:], len(v))
		}
		return fmt.Sprintf("%q", v)
	case string:
		return fmt.Sprintf("%.100q", v)
	}
	return value.String()
}
