package main

import (
	"fmt"
	"strings"
)

// The subset of EDN that histories use. A value is nil, an int64, a string, a keyword, a []any (vector or
// list) or a map[keyword]any.
type keyword string

type reader struct {
	text string
	at   int
}

func (r *reader) skip() {
	for r.at < len(r.text) && strings.IndexByte(" \t\r\n,", r.text[r.at]) >= 0 {
		r.at++
	}
}

func (r *reader) word() string {
	from := r.at
	for r.at < len(r.text) && strings.IndexByte(" \t\r\n,[](){}\"", r.text[r.at]) < 0 {
		r.at++
	}
	return r.text[from:r.at]
}

func (r *reader) value() (any, error) {
	r.skip()
	if r.at == len(r.text) {
		return nil, fmt.Errorf("missing value")
	}
	switch c := r.text[r.at]; c {
	case '[', '(':
		r.at++
		return r.row(map[byte]byte{'[': ']', '(': ')'}[c])
	case '{':
		r.at++
		return r.mapping()
	case '"':
		length := strings.IndexByte(r.text[r.at+1:], '"')
		if length < 0 {
			return nil, fmt.Errorf("unterminated string")
		}
		from := r.at + 1
		r.at = from + length + 1
		return r.text[from : from+length], nil
	}
	word := r.word()
	if word == "nil" {
		return nil, nil
	}
	if strings.HasPrefix(word, ":") {
		return keyword(word[1:]), nil
	}
	var number int64
	if _, err := fmt.Sscanf(word, "%d", &number); err != nil {
		return nil, fmt.Errorf("%q is neither a number nor a keyword", word)
	}
	return number, nil
}

func (r *reader) row(end byte) ([]any, error) {
	row := []any{}
	for {
		r.skip()
		if r.at < len(r.text) && r.text[r.at] == end {
			r.at++
			return row, nil
		}
		value, err := r.value()
		if err != nil {
			return nil, err
		}
		row = append(row, value)
	}
}

func (r *reader) mapping() (map[keyword]any, error) {
	row, err := r.row('}')
	if err != nil {
		return nil, err
	}
	if len(row)%2 != 0 {
		return nil, fmt.Errorf("map key without a value")
	}
	m := map[keyword]any{}
	for i := 0; i < len(row); i += 2 {
		key, ok := row[i].(keyword)
		if !ok {
			return nil, fmt.Errorf("%v is not a keyword", row[i])
		}
		m[key] = row[i+1]
	}
	return m, nil
}
