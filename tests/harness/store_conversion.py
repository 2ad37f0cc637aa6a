"""Interrupts a node that converts its store from the previous format."""

import os
import pathlib

CONVERTED = "converted the store"


def store_of(node):
    return pathlib.Path(node.member_dir, "snap")


def run_traced(node, *options):
    """Runs the node under strace, which must end it. Returns the exit code."""
    command = node.command()
    node.command = lambda: ["env", "ASAN_OPTIONS=detect_leaks=0", "strace", "-Do", os.devnull, *options, *command]
    code = node.start().wait_exit()
    del node.command
    return code


def interrupt_conversion(node, name):
    """Sends that signal after the first steps."""
    return run_traced(node, "-P", store_of(node) / "db.converting", f"--inject=fdatasync:signal={name}:when=6")
