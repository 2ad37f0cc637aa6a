package main

import (
	"bytes"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// openEnd is the range end that means "all later keys", and also the lowest key.
var openEnd = []byte{0}

type keyRange interface {
	GetKey() []byte
	GetRangeEnd() []byte
}

func isOpen(r keyRange) bool { return bytes.Equal(r.GetRangeEnd(), openEnd) }

func isEmpty(r keyRange) bool { return !contains(r, r.GetKey()) }

func contains(r keyRange, key []byte) bool {
	if len(r.GetRangeEnd()) == 0 {
		return bytes.Equal(key, r.GetKey())
	}
	return bytes.Compare(key, r.GetKey()) >= 0 && (isOpen(r) || bytes.Compare(key, r.GetRangeEnd()) < 0)
}

func putsInto(m message, r keyRange) bool {
	return slices.ContainsFunc(partsOf[*pb.PutRequest](m), func(put *pb.PutRequest) bool { return contains(r, put.Key) })
}

// partsOf returns the messages of type T among m and those nested in it, in no particular order.
func partsOf[T any](m message) (parts []T) {
	if m == nil {
		return nil
	}
	if part, ok := m.(T); ok {
		parts = append(parts, part)
	}
	for field, value := range m.ProtoReflect().Range {
		if field.Message() != nil && field.IsList() {
			for i := range value.List().Len() {
				parts = append(parts, partsOf[T](value.List().Get(i).Message().Interface())...)
			}
		} else if field.Message() != nil {
			parts = append(parts, partsOf[T](value.Message().Interface())...)
		}
	}
	return parts
}

func hasNUL(m message) bool {
	for field, value := range m.ProtoReflect().Range {
		if field.Kind() == protoreflect.StringKind && strings.Contains(value.String(), "\x00") {
			return true
		}
	}
	return false
}
