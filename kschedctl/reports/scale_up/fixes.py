"""Fixes that involve a node autoscaler: wait for it, or raise a pool's limit."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.json_patch import add
from kschedctl.advice.measure import Measure, ObjectPatch, Reference
from kschedctl.advice.risk import Risk
from kschedctl.autoscaling.results import AutoscalerName, pool_title
from kschedctl.objects.phrases import plural
from kschedctl.reports.suggest.build import object_fix_report
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.simulation.task import Task
from kschedctl.whatif.scale_up.limits import RaisedLimit
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome

_NO_OBJECT = Reference("Node", "", "")


class AutoscalerFixes(Struct, frozen=True):
    """The simulations that verify the fixes.

    Attributes:
        preview: The result with autoscaling, unless the report already counts new nodes.
        raised: Higher limits, and the result with them.
    """

    preview: ScaleUpOutcome | None = None
    raised: tuple[list[RaisedLimit], ScaleUpOutcome] | None = None

    def merge(
        self, fixes: Sequence[SuggestionReport], covers: Callable[[Task], bool]
    ) -> list[SuggestionReport]:
        """If an autoscaler helps all the pods that `covers` selects, suggest it instead of adding nodes by hand."""
        if self.preview is not None and (nodes := _nodes_of(self.preview, covers)):
            names = sorted({new.autoscaler for new in self.preview.scale_up.nodes})
            change = Measure("autoscale", f"Let {' and '.join(names)} add nodes", ())
            if self.preview.scale_up.unmodeled:
                change = replace(
                    change,
                    risk=Risk.TRADE_OFF,
                    note="check the caveats first; use --autoscale to count the nodes",
                )
        elif self.raised is not None and (nodes := _nodes_of(self.raised[1], covers)):
            change = _limit_change(*self.raised)
        else:
            return list(fixes)
        return [object_fix_report(change, _NO_OBJECT, nodes, ""), *without_new_nodes(fixes)]


def without_new_nodes(fixes: Sequence[SuggestionReport]) -> list[SuggestionReport]:
    """Drop the fixes that add nodes by hand."""
    return [fix for fix in fixes if all(change.kind != "new-node" for change in fix.changes)]


def _nodes_of(outcome: ScaleUpOutcome, covers: Callable[[Task], bool]) -> list[str]:
    if not outcome.scale_up.nodes or any(map(covers, outcome.unscheduled)):
        return []
    return sorted({task.node for task in outcome.scheduled if task.node and covers(task)})


def _limit_change(limits: Sequence[RaisedLimit], outcome: ScaleUpOutcome) -> Measure:
    texts, patches = [], []
    for entry in limits:
        what = "maximum size"
        if entry.autoscaler is AutoscalerName.KARPENTER:
            what = f"{entry.limit.resource} limit"
            target = Reference("NodePool", "", entry.pool, group="karpenter.sh")
            patches.append(ObjectPatch(target, (add(entry.value, "spec", "limits", entry.limit.resource),)))
        texts.append(
            f"the {what} of {pool_title(entry.autoscaler, entry.pool)} from {entry.limit.maximum} to {entry.value}"
        )
    return Measure(
        "pool-limit",
        f"Raise {' and '.join(texts)}",
        tuple(patches),
        command=" && ".join(kubectl.patch(patch.target, patch.operations) for patch in patches),
        note=f"costs rise, with {plural(len(outcome.scale_up.nodes), 'new node')} in total",
    )
