"""Run a command and write its exit code and usage as JSON: `python launcher.py FILE COMMAND...`.

A child's peak memory starts at that of its parent, so this small process stands between a benchmark and its command.
"""

import json
import os
import sys
from pathlib import Path
from time import perf_counter

_RSS_PER_MEGABYTE = 1 << 20 if sys.platform == "darwin" else 1 << 10


def main(path: str, *command: str) -> None:
    start = perf_counter()
    _, status, usage = os.wait4(os.posix_spawnp(command[0], command, os.environ), 0)
    figures = {
        "seconds": perf_counter() - start,
        "processor": usage.ru_utime + usage.ru_stime,
        "megabytes": usage.ru_maxrss / _RSS_PER_MEGABYTE,
        "code": os.waitstatus_to_exitcode(status),
    }
    Path(path).write_text(json.dumps(figures))


if __name__ == "__main__":
    main(*sys.argv[1:])
