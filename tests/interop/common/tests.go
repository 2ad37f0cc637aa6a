//go:build tests

// Package common keeps etcd's tests in go.mod, so that tests/interop/build can compile them.
package common

import _ "go.etcd.io/etcd/tests/v3/common"
