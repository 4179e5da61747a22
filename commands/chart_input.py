"""Let `simulate` and `plan` take a chart among their manifests."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, TypeVar

from kschedctl.errors import KschedError, problems_of
from kschedctl.sources.manifests.charts import add_values_hint, is_chart

from .chart_options import ChartOptions, check_chart_inputs

if TYPE_CHECKING:
    from kschedctl.gitops.charts.secrecy import ValueMask
    from kschedctl.operations.cluster import Cluster

R = TypeVar("R")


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
        self._mask: ValueMask | None = None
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
        self.paths, self._mask = release.manifests, release.mask
        return release.cluster

    def masked(self, report: R) -> R:
        """Return a report without the values that may be secret."""
        return self._mask.masked(report) if self._mask else report

    @contextmanager
    def masking_errors(self) -> Iterator[None]:
        """Keep those values out of an error about the rendered manifests, and add the hint for misplaced values."""
        try:
            yield
        except KschedError as error:
            if self.has_chart:
                add_values_hint(error)
            for problem in (error, *problems_of(error)):
                problem.message, problem.hint = self.masked((problem.message, problem.hint))
            raise
