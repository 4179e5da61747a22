"""Let `simulate` and `plan` take a chart among their manifests."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kschedctl.errors import KschedError
from kschedctl.sources.manifests.charts import add_values_hint, is_chart

from .chart_options import ChartOptions, check_chart_inputs

if TYPE_CHECKING:
    from kschedctl.operations.cluster import Cluster


class ChartInput:
    """The manifests of a command, of which one may be a chart.

    Attributes:
        paths: The manifests. `rendered_for` replaces the chart.
        values_files: The further files that the command reads.

    Raises:
        UsageError: There are values, but no chart.
    """

    def __init__(self, paths: Sequence[str], options: ChartOptions) -> None:
        self.paths = [*paths, *options.references()]
        self._options = options.helm_options()
        self.values_files = self._options.values_files
        self.has_chart = any(map(is_chart, self.paths))
        if not self.has_chart:
            self._options.refuse_without_chart(self.paths)
        check_chart_inputs(self.paths, self._options)

    def rendered_for(self, cluster: Cluster, namespace: str | None) -> Cluster:
        """Render the chart, and return the cluster with the doubts about it."""
        if not self.has_chart:
            return cluster
        from kschedctl.operations.gate.charts.expected import expected_release  # slow to import

        release = expected_release(cluster, self.paths, namespace, self._options, sys.stdin.buffer)
        self.paths = release.manifests
        return release.cluster

    @contextmanager
    def hinting_at_values(self) -> Iterator[None]:
        """Add the hint for misplaced values to an error about the rendered manifests."""
        try:
            yield
        except KschedError as error:
            if self.has_chart:
                add_values_hint(error)
            raise
