"""holdfast-check on history files: its output and exit codes."""

import os
import subprocess

from harness.cluster import BUILD, WAIT_S

CHECK = os.path.join(BUILD, "holdfast-check")
HOLDS, VIOLATED, USAGE, UNDECIDED = 0, 1, 2, 3

WRITE = """{:type :invoke, :f :write, :value 1, :process 0, :time 0, :index 0}
{:type :ok, :f :write, :value 1, :process 0, :time 1, :index 1}
{:type :invoke, :f :read, :value nil, :process 1, :time 2, :index 2}
"""
GOOD = WRITE + "{:type :ok, :f :read, :value 1, :process 1, :time 3, :index 3}\n"
STALE = WRITE + "{:type :ok, :f :read, :value nil, :process 1, :time 3, :index 3}\n"


def check(*arguments, text=""):
    result = subprocess.run([CHECK, *arguments], input=text, capture_output=True, text=True,
                            timeout=WAIT_S)
    return result.returncode, result.stdout, result.stderr


def test_linearizable_history(tmp_path):
    path = tmp_path / "history.edn"
    path.write_text(GOOD)
    code, out, err = check("--model", "cas-register", str(path))
    assert (code, err) == (HOLDS, "")
    assert out == "2 operations, linearizable as cas-register\n"


def test_stale_read_from_standard_input():
    code, out, err = check("--model", "cas-register", "-", text=STALE)
    assert (code, err) == (VIOLATED, "")
    assert out.splitlines() == [
        "not linearizable as cas-register",
        "cannot linearize: at 3 process 1 2..3 read nil",
        "the shortest counterexample has 2 operations:",
        "  at 1 process 0 0..1 write 1",
        "  at 3 process 1 2..3 read nil",
    ]


def test_not_decided():
    # Any of the writes may be the last, but two reads that follow all of them disagree.
    text = "".join(f"{{:type :{kind} :f :write :value {i} :process {i}}}\n"
                   for kind in ("invoke", "ok") for i in range(50))
    text += "".join(f"{{:type :invoke :f :read :process 99}}{{:type :ok :f :read :value {i} :process 99}}"
                    for i in range(2))
    code, out, _ = check("--steps", "1000", "--model", "cas-register", "-", text=text)
    assert (code, out) == (UNDECIDED, "inconclusive: budget exceeded\n")


def test_bad_input_is_reported_with_its_position():
    code, out, err = check("--model", "txn", "-", text="{:type :invoke, :process 0\n")
    assert (code, out) == (USAGE, "")
    assert err == "holdfast-check: -: line 1:1: unterminated form\n"
    code, _, err = check("--model", "txn", "/nonexistent")
    assert code == USAGE and err == "holdfast-check: /nonexistent: cannot read file\n"


def test_usage():
    for arguments in ([], ["-"], ["--model"], ["--model", "none", "-"], ["--model", "txn"],
                      ["--model", "txn", "-", "-"], ["--steps", "x", "--model", "txn", "-"]):
        code, out, err = check(*arguments)
        assert code == USAGE and out == "" and err.startswith("usage: holdfast-check"), arguments
    assert check("--help")[0] == HOLDS
