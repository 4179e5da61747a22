"""The entry point. It defers all imports so that Ctrl-C during startup prints no traceback."""

import gc
import sys
from collections.abc import Sequence


def run(arguments: Sequence[str] | None = None) -> None:
    """Run the program and end the process with its exit code."""
    if arguments is None:
        # Most objects live until exit, starting with the imports, so collection finds little garbage. Scheduling
        # 100,000 pods creates over five million objects, and scanning them takes most of a second.
        gc.set_threshold(20_000_000)
    try:
        from .program import run as run_program

        run_program(arguments)
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        sys.exit(130)


if __name__ == "__main__":
    run()
