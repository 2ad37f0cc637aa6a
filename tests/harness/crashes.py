"""Fails a test in which a program crashed, even if the test's own assertions held.

A cluster masks the loss of a member, and a command that is expected to fail may do so for the wrong reason.
Crashes are recorded when they are seen and raised later, so that they neither interrupt a cleanup nor
satisfy a test that expects an exception.
"""

import contextlib
import os
import pathlib
import re
import signal
import tempfile

SIGNALS = {signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV}
# The exit status is not enough: a member may be killed while it prints these, or restart itself afterwards.
MESSAGE = re.compile(r"holdfast: assertion failed|ERROR: \w+Sanitizer|:\d+: runtime error: ")
OUTPUT_CHARS_MAX = 10000

recorded = []


def record_exit(name, status, output):
    """Records a crash if the exit status or the error output of a process shows one."""
    message = MESSAGE.search(output)
    if message or -status in SIGNALS:
        start = max(0, (message.start() if message else len(output)) - OUTPUT_CHARS_MAX // 4)
        recorded.append(f"{name} crashed (exit status {status}):\n{output[start:start + OUTPUT_CHARS_MAX]}")


def check():
    """Raises the crashes that were recorded since the last call."""
    crashes, recorded[:] = recorded[:], []
    if crashes:
        raise AssertionError("\n".join(crashes))


@contextlib.contextmanager
def sanitizer_reports():
    """Sends the reports of all descendants to files, since scripts and pipelines hide their exit status.
    Yields a function that records the new ones."""
    def record():
        for path in pathlib.Path(directory).iterdir():
            report = path.read_text(errors="replace")
            if MESSAGE.search(report):
                recorded.append(f"{path.name}:\n{report[:OUTPUT_CHARS_MAX]}")
                path.unlink()

    with tempfile.TemporaryDirectory(prefix="holdfast-reports-") as directory:
        os.chmod(directory, 0o1777)  # some tests change the user
        # gcc's UBSan always prints to stderr, so it aborts, and ASan reports that.
        options = f"log_path={directory}/report:log_exe_name=1:abort_on_error=1"
        for name, more in ("ASAN_OPTIONS", "handle_abort=1:verify_asan_link_order=0"), \
                          ("UBSAN_OPTIONS", "print_stacktrace=1"):
            os.environ[name] = f"{options}:{more}:{os.environ.get(name, '')}"
        yield record
