"""The step runner shared by both Python programs. Each step is named by its docstring."""

import sys


def run(steps, make_client):
    """Prints a line for each step that passes, and exits with status 1 at the first failure."""
    if len(sys.argv) != 2:
        sys.exit(f"usage: {sys.argv[0]} HOST:PORT")
    host, port = sys.argv[1].rsplit(":", 1)
    client = make_client(host, int(port))
    for step in steps:
        try:
            step(client)
        except Exception as error:  # any exception fails the step
            sys.exit(f"{step.__doc__}: {type(error).__name__}: {error}")
        print(step.__doc__, flush=True)
