"""The rows of libholdfast, which calls both systems."""

import ctypes
import functools
from collections.abc import Callable, Iterator, Sequence
from ctypes import byref, c_bool, c_char_p, c_int, c_int64, c_size_t, c_uint32, c_void_p

from machine import Aborted
from methods.data import LARGE_BYTES, SMALL_BYTES, large_key, small_key, text
from methods.requests import FEW, HOUR_S, MANY, SOME, new_key, new_keys
from methods.row import Call, Row
from methods.target import TIMEOUT_S, Target

ROWS: list[Row] = []
PUT = 1  # enum holdfast_op_type
WAIT_MS = 1000 * TIMEOUT_S


# The structures of client/library/holdfast.h.

class Bytes(ctypes.Structure):
    _fields_ = (("data", c_char_p), ("size", c_size_t))


class Options(ctypes.Structure):
    _fields_ = (("endpoints", c_char_p), ("credentials", c_char_p * 5), ("timeout_ms", c_uint32))


class Range(ctypes.Structure):
    _fields_ = (("key", Bytes), ("end", Bytes), ("is_prefix", c_bool), ("revision", c_int64), ("limit", c_int64))


class Op(ctypes.Structure):
    _fields_ = (("type", c_int), ("range", Range), ("value", Bytes), ("lease", c_int64))


class Transaction(ctypes.Structure):
    _fields_ = (("compares", c_void_p), ("compare_count", c_size_t), ("then_ops", ctypes.POINTER(Op)),
                ("then_count", c_size_t), ("else_ops", c_void_p), ("else_count", c_size_t))


class LockOptions(ctypes.Structure):
    _fields_ = (("name", c_char_p), ("value", Bytes), ("ttl_s", c_int))


def bytes_of(value: bytes) -> Bytes:
    return Bytes(value, len(value))


def range_of(key: bytes, is_prefix: bool = False) -> Range:
    return Range(bytes_of(key), is_prefix=is_prefix)


class Connection:
    def __init__(self, target: Target) -> None:
        self.target = target
        self.library = ctypes.CDLL(target.build.absolute() / "lib/libholdfast.so")
        self.library.holdfast_error.restype = c_char_p
        self.handle = c_void_p()
        self.run("open", byref(Options(target.node.endpoint.encode(), timeout_ms=WAIT_MS)), byref(self.handle))

    def run(self, name: str, *arguments: object) -> None:
        if self.library[f"holdfast_{name}"](*arguments) != 0:
            raise Aborted(f"holdfast_{name}: {self.library.holdfast_error(self.handle).decode()}")

    def made(self, name: str, *arguments: object) -> c_void_p:
        """Returns the function's last parameter."""
        self.run(name, *arguments, byref(made := c_void_p()))
        return made

    def request(self, name: str, *arguments: object) -> None:
        self.library.holdfast_result_free(self.made(name, self.handle, *arguments))

    def call(self, name: str, *arguments: object) -> Call:
        return functools.partial(self.request, name, *arguments)


def each(name: str, count: int, call: Callable[[Connection, int], Call]) -> None:
    def script(target: Target) -> Iterator[Sequence[Call]]:
        connection = Connection(target)
        yield [call(connection, i) for i in range(count)]
        connection.library.holdfast_close(connection.handle)
    ROWS.append(Row(f"library/{name}", script))


def put(c: Connection, value: bytes) -> Call:
    return c.call("put", bytes_of(new_key(c.target)), bytes_of(value), c_int64(0))


def txn(c: Connection, count: int, size: int) -> Call:
    ops = [Op(PUT, range_of(new_key(c.target)), bytes_of(text(size, c.target.serial))) for _ in range(count)]
    return c.call("txn", byref(Transaction(then_ops=(Op * count)(*ops), then_count=count)))


def watch(c: Connection, i: int) -> Call:
    key = new_key(c.target)

    def call() -> None:
        opened = c.made("watch_open", c.handle, range_of(key))
        c.request("put", bytes_of(key), bytes_of(b"value"), c_int64(0))
        c.library.holdfast_result_free(c.made("watch_next", opened, WAIT_MS))
        c.library.holdfast_watch_close(opened)
    return call


def lock(c: Connection, i: int) -> Call:
    name = new_key(c.target)

    def call() -> None:
        held = c.made("lock_acquire", c.handle, byref(LockOptions(name)), WAIT_MS)
        c.request("leader", name)
        c.run("lock_release", held)
    return call


each("get", MANY, lambda c, i: c.call("get", range_of(small_key(i))))
each("get-1mb", SOME, lambda c, i: c.call("get", range_of(large_key(i))))
each("list-12000", FEW, lambda c, i: c.call("get", range_of(b"/small/a", True)))
each("put", MANY, lambda c, i: put(c, text(SMALL_BYTES, i)))
each("put-1mb", SOME, lambda c, i: put(c, text(LARGE_BYTES, i)))
each("txn-100x4kb", SOME, lambda c, i: txn(c, 100, 4096))
each("delete-5000", FEW, lambda c, i: c.call("delete", range_of(new_keys(c.target, 5000), True)))
each("watch-and-put", SOME, watch)
each("lease-grant-and-revoke", SOME,
     lambda c, i: lambda: c.run("lease_revoke", c.made("lease_grant", c.handle, HOUR_S)))
each("lock-and-release", SOME, lock)
