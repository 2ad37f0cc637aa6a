"""The checks of the compiler's version and of new code, in a repository of their own, and the script that CI runs."""

import pathlib
import shutil
import subprocess

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
UNTIDY_C = "int  old_value( int n ) { return n - n; }\n"
# A file's name, a correct text, and the replacement that plants a mistake, with what is then reported.
MISTAKES = [
    ("new.c", "int value(int *p)\n{\n    return p ? *p : 0;\n}\n", ("p ?", "!p ?"), "NullDereference"),
    ("tests/new.h", "static inline int same(int a, int b)\n{\n    return a == b;\n}\n", ("== b", "== a"), "redundant"),
    ("spaced.c", "int value;\n", ("int ", "int  "), "make format"),
    ("tests/test_new.py", "def test(value):\n    assert value\n", ("assert value", "assert other"), "F821"),
    ("typed.py", "def twice(n: int) -> int:\n    return 2 * n\n", ("-> int", "-> str"), "return-value"),
    ("script", "#!/usr/bin/env python3\ndef one() -> int:\n    return 1\n", (" -> int", ""), "no-untyped-def"),
    ("shell", '#!/bin/sh\nls "$1"\n', ('"$1"', "$1"), "SC2086"),
    ("tests/new.go", 'package main\n\nimport "fmt"\n\nfunc main() { fmt.Printf("%d", 1) }\n', ("%d", "%s"),
     "wrong type"),
    ("new.js", "const name = 1;\nconsole.log(name);\n", ("log(name)", "log(name, other)"), "no-undef"),
]
CI_TARGETS = ["deps", "perf-check", "lint", "docs", "test-browser-smoke", "test", "test-slow"]


def git(directory, *arguments):
    subprocess.run(["git", "-C", directory, "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments],
                   check=True, capture_output=True)


def new_code(directory, action):
    return subprocess.run([ROOT / "tools/make/new-code", action, "--since=HEAD"], cwd=directory, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)


@pytest.fixture
def repository(tmp_path):
    for name in (".clang-format", ".clang-tidy", ".oxlintrc.json", "pyproject.toml"):
        shutil.copy(ROOT / name, tmp_path)
    (tmp_path / "tests").mkdir()
    (tmp_path / "compile_flags.txt").write_text("-xc\n-std=gnu23\n")
    (tmp_path / "go.mod").write_text("module example.com/new\n\ngo 1.27\n")
    (tmp_path / "old.c").write_text(UNTIDY_C)
    (tmp_path / "old.py").write_text("import os\n")
    git(tmp_path, "init")
    git(tmp_path, "add", ".")
    git(tmp_path, "commit", "-m", "older files")
    return tmp_path


@pytest.mark.parametrize("name, text, replacement, finding", MISTAKES, ids=[row[0] for row in MISTAKES])
def test_a_mistake_in_a_new_file_fails(repository, name, text, replacement, finding):
    (repository / name).write_text(text)
    done = new_code(repository, "check")
    assert done.returncode == 0, done.stdout
    (repository / name).write_text(text.replace(*replacement))
    git(repository, "add", name)
    done = new_code(repository, "check")
    assert done.returncode == 1 and finding in done.stdout, done.stdout


def test_only_the_changed_lines_of_an_older_file_are_formatted(repository):
    git(repository, "mv", "old.py", "moved.py")
    (repository / "old.c").write_text(UNTIDY_C + "\nint   added;\n")
    assert new_code(repository, "check").returncode == 1
    assert new_code(repository, "format").returncode == 0
    assert (repository / "old.c").read_text() == UNTIDY_C + "\nint added;\n"
    assert new_code(repository, "check").returncode == 0


@pytest.mark.parametrize("tool, program, script, needed", [
    ("c", "cc", 'exec clang-22 -U__clang_major__ -U__GNUC__ -D__GNUC__=15 "$@"', "GCC 16"),
    ("python", "python3", "echo Python 3.9.2", "Python 3.15"),
    ("go", "go", "echo go1.26.4", "Go 1.27"),
])
def test_an_older_tool_is_refused(tmp_path, monkeypatch, tool, program, script, needed):
    command = [ROOT / "tools/make/toolchain", tool]
    subprocess.run(command, check=True)
    (tmp_path / program).write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.delenv("CC", raising=False)
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 1 and f"Holdfast needs {needed}" in done.stderr


@pytest.mark.parametrize("failing", [None, *CI_TARGETS])
def test_ci_fails_if_any_of_its_steps_does(tmp_path, monkeypatch, failing):
    (tmp_path / "make").write_text(f'#!/bin/sh\necho "made $1"\n[ "$1" != "{failing}" ]\n')
    (tmp_path / "make").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    done = subprocess.run([ROOT / ".ci/run"], capture_output=True, text=True)
    made = [line.removeprefix("made ") for line in done.stdout.splitlines() if line.startswith("made ")]
    if failing:
        assert done.returncode != 0 and failing in made
    else:
        assert done.returncode == 0 and sorted(made) == sorted(CI_TARGETS)
