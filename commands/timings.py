"""Output for `--timings` and `--metrics-file`."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from .options import TimingOptions

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.framework.timings import Timings


@contextmanager
def collect_timings(options: TimingOptions) -> Iterator[Timings | None]:
    """Collect plugin timings and write them if the block succeeds. Yield None if timings are off."""
    if not options.timings and options.metrics_file is None:
        yield None
        return
    from kschedctl.control_plane.scheduler.framework.timings import Timings

    from .messages import print_stderr

    timings = Timings()
    yield timings
    from kschedctl.sources.files.atomic_write import open_atomic
    from kschedctl.writers.timings import metrics_text, timings_lines

    sys.stdout.flush()
    if options.timings:
        for line in timings_lines(timings):
            print_stderr(line)
    if options.metrics_file is not None:
        with open_atomic(str(options.metrics_file)) as metrics_stream:
            metrics_stream.write(metrics_text(timings).encode())
