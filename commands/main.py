"""The entry point. It defers all imports so that Ctrl-C during startup prints no traceback."""

import gc
import sys
from collections.abc import Sequence


def run(arguments: Sequence[str] | None = None) -> None:
    """Run the program and end the process with its exit code."""
    if arguments is None:
        # Most objects live until exit, so collections are rare. But a finished simulation is full of reference
        # cycles, and often outlives one of them, so the older generations follow soon.
        gc.set_threshold(100_000, 2, 2)
    try:
        from .program import run as run_program

        run_program(arguments)
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        sys.exit(130)


if __name__ == "__main__":
    run()
