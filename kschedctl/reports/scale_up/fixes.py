"""Fixes that involve a node autoscaler: wait for it, or raise a pool's limit."""

from __future__ import annotations

from collections.abc import Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice import kubectl
from kschedctl.advice.fix_step import FixStep, ObjectPatch, Reference
from kschedctl.advice.risk import Risk
from kschedctl.autoscaling.results import AutoscalerName
from kschedctl.objects.json_patch import add_op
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
            autoscaler_names = sorted({new_node.autoscaler for new_node in self.autoscaled_outcome.scale_up.nodes})
            change = FixStep("autoscale", f"Let {' and '.join(autoscaler_names)} add nodes", ())
            if self.autoscaled_outcome.scale_up.unmodeled:
                change = replace(
                    change, risk=Risk.TRADE_OFF, note="check the caveats first; use --autoscale to count the nodes"
                )
        elif self.raised_limits is not None and (nodes := _nodes_of_selected_pods(self.raised_limits[1], is_selected)):
            change = _raise_limits_step(*self.raised_limits)
        else:
            return list(fixes)
        return [object_fix_report(change, _NO_OBJECT, nodes, ""), *without_new_nodes(fixes)]


def without_new_nodes(fixes: Sequence[SuggestionReport]) -> list[SuggestionReport]:
    """Drop the fixes that add nodes by hand."""
    return [fix for fix in fixes if all(change.kind != "new-node" for change in fix.changes)]


def _nodes_of_selected_pods(scale_up_outcome: ScaleUpOutcome, is_selected: Callable[[TrackedPod], bool]) -> list[str]:
    if not scale_up_outcome.scale_up.nodes or any(map(is_selected, scale_up_outcome.unscheduled)):
        return []
    return sorted(
        {
            tracked_pod.node
            for tracked_pod in scale_up_outcome.scheduled
            if tracked_pod.node and is_selected(tracked_pod)
        }
    )


def _raise_limits_step(limits: Sequence[RaisedLimit], scale_up_outcome: ScaleUpOutcome) -> FixStep:
    patches = []
    for raised_limit in limits:
        if raised_limit.autoscaler is AutoscalerName.KARPENTER:
            node_pool_reference = Reference("NodePool", "", raised_limit.pool, group="karpenter.sh")
            patches.append(
                ObjectPatch(
                    node_pool_reference,
                    (add_op(raised_limit.new_value, "spec", "limits", raised_limit.limit.resource),),
                )
            )
    return FixStep(
        "pool-limit",
        f"Raise {' and '.join(limit.description for limit in limits)}",
        tuple(patches),
        command=" && ".join(kubectl.patch(patch.target, patch.operations) for patch in patches),
        note=f"costs rise, with {plural(len(scale_up_outcome.scale_up.nodes), 'new node')} in total",
    )
