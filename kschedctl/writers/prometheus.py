"""Write a `check` report as Prometheus metrics.

Labels hold no node, pod or free text, so their values change only when workloads or pools do.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice, product
from types import ModuleType
from typing import TYPE_CHECKING, Any, Final

from msgspec import Struct

from kschedctl.reports.check.model import Check, WorkloadRisk
from kschedctl.whatif.risks.effects import DisruptionKind, RiskEffect
from kschedctl.writers.formats import DisplayOptions

if TYPE_CHECKING:
    from prometheus_client import Metric

MAX_RISK_SERIES: Final = 1000
MAX_POOL_SERIES: Final = 300
_STATES: Final = ("open", "possible", "known", "accepted", "expected")


class Gauge(Struct, frozen=True):
    """A metric with its value for each set of label values."""

    name: str
    description: str
    values: Mapping[Any, float]
    labels: tuple[str, ...] = ()


class Gauges(Struct, eq=False):
    """A Prometheus collector. Assign to `gauges` to replace all of them at once."""

    gauges: list[Gauge]

    def collect(self) -> Iterator[Metric]:
        """Yield the metrics."""
        for gauge in self.gauges:
            metric = client().core.GaugeMetricFamily(f"kschedctl_{gauge.name}", gauge.description, labels=gauge.labels)
            for labels, value in gauge.values.items():
                metric.add_metric(labels, value)
            yield metric


def client() -> ModuleType:
    """Import the Prometheus client, which is optional."""
    import prometheus_client.core

    return prometheus_client


def prometheus_pieces(reports: Iterable[Check], _: DisplayOptions) -> Iterator[str]:
    """Yield the metrics of the last report in the text format."""
    yield client().generate_latest(Gauges(report_gauges(list(reports)[-1]))).decode()


def report_gauges(report: Check) -> list[Gauge]:
    """Return the metrics of a report. Only the worst risks and the first pools get a series of their own."""
    series = dict.fromkeys(
        (risk.workload.namespace or "", risk.workload.kind, risk.workload.name, risk.event, risk.effect, _state(risk))
        for risk in report.risks
        if not risk.expected
    )
    workloads = {(risk.workload, risk.event, risk.effect, _state(risk)) for risk in report.risks}
    counts = Counter(workload[1:] for workload in workloads)
    pools = report.pools[:MAX_POOL_SERIES]
    verdicts = {(name,): float(report.verdict == name) for name in ("yes", "no", "unknown")}
    caveats = Counter((caveat.code,) for caveat in report.cluster.caveats if caveat.blocks or caveat.is_open)
    return [
        Gauge("check_verdict", "1 for the verdict of the last check.", verdicts, ("verdict",)),
        Gauge("check_workloads", "The workloads that were checked.", {(): len(report.workloads)}),
        Gauge("check_caveats", "The findings that can change the verdict.", caveats, ("id",)),
        Gauge(
            "workloads_at_risk",
            "The workloads on which an event has an effect.",
            {key: counts[key] for key in product(DisruptionKind, RiskEffect, _STATES)},
            ("event", "effect", "state"),
        ),
        Gauge(
            "workload_risk",
            "1 for each risk that is not true by design.",
            dict.fromkeys(islice(series, MAX_RISK_SERIES), 1),
            ("workload_namespace", "kind", "workload", "event", "effect", "state"),
        ),
        Gauge("workload_risks_omitted", "The risks without a series.", {(): max(len(series) - MAX_RISK_SERIES, 0)}),
        Gauge("pool_nodes", "A pool's schedulable nodes.", {(pool.pool,): pool.nodes for pool in pools}, ("pool",)),
        Gauge(
            "pool_headroom_ratio",
            "The share of a pool that is free after its worst node loss. Negative if it is short.",
            {(pool.pool, pool.resource): pool.free_share for pool in pools},
            ("pool", "resource"),
        ),
        Gauge(
            "pool_headroom_of_total_ratio",
            "What a pool has free after its worst node loss, as a share of its size today. Negative if it is short.",
            {
                (pool.pool, pool.resource): (pool.after.allocatable - pool.after.requested) / pool.now.allocatable
                for pool in pools
            },
            ("pool", "resource"),
        ),
    ]


def _state(risk: WorkloadRisk) -> str:
    if risk.is_open:
        return "possible" if risk.likelihood == "possible" else "open"
    return "expected" if risk.expected else "accepted" if risk.accepted else "known"
