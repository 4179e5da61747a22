"""Fixes that involve a node autoscaler: wait for it, or raise a pool's limit."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.fix_step import FixStep, ObjectPatch, Reference
from kschedctl.advice.json_patch import add_op
from kschedctl.advice.risk import Risk
from kschedctl.autoscaling.results import AutoscalerName, pool_title
from kschedctl.objects.phrases import plural
from kschedctl.reports.suggest.build import object_fix_report
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.scale_up.pool_limits import RaisedLimit

_NO_OBJECT = Reference("Node", "", "")


class AutoscalerFixes(Struct, frozen=True):
    """The simulations that verify the fixes.

    Attributes:
        autoscaled_outcome: The result with autoscaling, unless the report already counts new nodes.
        raised_limits: Higher limits, and the result with them.
    """

    autoscaled_outcome: ScaleUpOutcome | None = None
    raised_limits: tuple[list[RaisedLimit], ScaleUpOutcome] | None = None

    def merge(
        self, fixes: Sequence[SuggestionReport], is_selected: Callable[[TrackedPod], bool]
    ) -> list[SuggestionReport]:
        """Suggest an autoscaler instead of adding nodes by hand if it helps all pods that match `is_selected`."""
        if self.autoscaled_outcome is not None and (
            nodes := _nodes_of_selected_pods(self.autoscaled_outcome, is_selected)
        ):
            names = sorted({new.autoscaler for new in self.autoscaled_outcome.scale_up.nodes})
            change = FixStep("autoscale", f"Let {' and '.join(names)} add nodes", ())
            if self.autoscaled_outcome.scale_up.unmodeled:
                change = replace(
                    change,
                    risk=Risk.TRADE_OFF,
                    note="check the caveats first; use --autoscale to count the nodes",
                )
        elif self.raised_limits is not None and (
            nodes := _nodes_of_selected_pods(self.raised_limits[1], is_selected)
        ):
            change = _raise_limits_step(*self.raised_limits)
        else:
            return list(fixes)
        return [object_fix_report(change, _NO_OBJECT, nodes, ""), *without_new_nodes(fixes)]


def without_new_nodes(fixes: Sequence[SuggestionReport]) -> list[SuggestionReport]:
    """Drop the fixes that add nodes by hand."""
    return [fix for fix in fixes if all(change.kind != "new-node" for change in fix.changes)]


def _nodes_of_selected_pods(outcome: ScaleUpOutcome, is_selected: Callable[[TrackedPod], bool]) -> list[str]:
    if not outcome.scale_up.nodes or any(map(is_selected, outcome.unscheduled)):
        return []
    return sorted(
        {
            tracked_pod.node
            for tracked_pod in outcome.scheduled
            if tracked_pod.node and is_selected(tracked_pod)
        }
    )


def _raise_limits_step(limits: Sequence[RaisedLimit], outcome: ScaleUpOutcome) -> FixStep:
    texts, patches = [], []
    for entry in limits:
        limit_name = "maximum size"
        if entry.autoscaler is AutoscalerName.KARPENTER:
            limit_name = f"{entry.limit.resource} limit"
            target = Reference("NodePool", "", entry.pool, group="karpenter.sh")
            patches.append(
                ObjectPatch(target, (add_op(entry.new_value, "spec", "limits", entry.limit.resource),))
            )
        texts.append(
            f"the {limit_name} of {pool_title(entry.autoscaler, entry.pool)} from "
            f"{entry.limit.maximum} to {entry.new_value}"
        )
    return FixStep(
        "pool-limit",
        f"Raise {' and '.join(texts)}",
        tuple(patches),
        command=" && ".join(kubectl.patch(patch.target, patch.operations) for patch in patches),
        note=f"costs rise, with {plural(len(outcome.scale_up.nodes), 'new node')} in total",
    )
