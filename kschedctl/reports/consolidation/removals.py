"""Which nodes a plan removes, and how to carry that out."""

from __future__ import annotations

import shlex
from itertools import accumulate
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.text.phrases import join_with_or, join_with_remainder, lower_first, plural
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.drain.scale_down_summary import autoscaler_removes_nodes
from kschedctl.reports.grouping import grouped
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.node_names import shared_suffix
from kschedctl.reports.plan.warnings import shown_plan_command
from kschedctl.reports.wording.follow_up import follow_up_command
from kschedctl.reports.wording.sentences import join_names

_MAX_LIST_WIDTH: Final = 240
"""About three rows, which is what the command that lists the nodes would take."""
_SAMPLE_WIDTH: Final = 60
_MAX_CORDON_WIDTH: Final = 130
"""About two rows. With more names, the commands would not fit on the screen."""


def removal_sentence(plan: Consolidation) -> str:
    """Name the nodes in drain order, or else the first of them."""
    if _names_all_nodes(plan):
        rounds = grouped(plan.nodes, lambda node: node.round)
        nodes = ", then ".join(join_names([node.name for node in same], _MAX_LIST_WIDTH) for same in rounds)
    else:
        sample = plan.nodes[: max(_fitting_count(plan, _SAMPLE_WIDTH), 1)]
        nodes = join_with_remainder([node.name for node in sample], len(plan.nodes))
    evictions = f" in {plan.moves} evictions" if plan.moves > plan.moved else ""
    pods = plural(plan.moved, "pod") if plan.moved else "no pod"
    return f"Removing {nodes} moves {pods}{evictions}.{_emptied_zones_sentence(plan)}"


def _emptied_zones_sentence(plan: Consolidation) -> str:
    removed = {node.name for node in plan.nodes}
    kept_zones = {node.zone for node in plan.rooms if node.name not in removed}
    zones = sorted({node.zone for node in plan.nodes if node.zone and node.zone not in kept_zones})
    return f" No node then remains in zone {join_with_or(zones)}." if zones and plan.rooms else ""


def _names_all_nodes(plan: Consolidation) -> bool:
    return _fitting_count(plan, _MAX_LIST_WIDTH) == len(plan.nodes)


def _fitting_count(plan: Consolidation, max_width: int) -> int:
    suffix = shared_suffix([node.name for node in plan.rooms])
    widths = accumulate(len(f"{node.name.removesuffix(suffix)}, ") for node in plan.nodes)
    return sum(width <= max_width for width in widths)


def is_left_to_autoscaler(plan: Consolidation) -> bool:
    """Return whether an autoscaler can remove each node of a plan."""
    removable = {report.node for report in plan.scale_down if autoscaler_removes_nodes([report])}
    return all(node.name in removable for node in plan.nodes)


def removal_step(plan: Consolidation) -> Advice:
    """Say how to remove the nodes, and how to list them unless `removal_sentence` names them all."""
    instruction = "Cordon these nodes, then drain them one at a time in that order"
    if len(plan.nodes) <= 1:
        (node,) = plan.nodes
        instruction = f"Drain and delete {node.name}"
        if node.pool and sum(other.pool == node.pool for other in plan.rooms) == 1:
            instruction = f"Drain {node.name}. Then delete it, or scale its node group to 0 if it has one"
    elif plan.rounds > 1:
        instruction = f"In each of the {plan.rounds} rounds (-o wide), cordon its nodes, then drain them one at a time"
    is_resized = bool(plan.right_sizing and plan.right_sizing.workloads)
    if is_resized:
        if any(caveat.code == "right-size-placement" for caveat in plan.cluster.caveats):
            instruction = "Run plan --shrink on a new snapshot"
        if step := patch_step(plan, f"Afterward, {lower_first(instruction)}."):
            return step
        rollout = "Roll out the new requests (--save-fix) and watch for OOM kills"
        instruction = f"{rollout}. Afterward, {lower_first(instruction)}"
    elif is_left_to_autoscaler(plan):
        wait = "Apply the changes and wait" if plan.changes else "Wait"
        instruction = f"{wait} for the autoscaler, or {lower_first(instruction)}"
    if not _names_all_nodes(plan):
        output = "name" if plan.verdict == "yes" else "wide"
        command = shown_plan_command(["plan", "--shrink"], ["-o", output], plan)
        return Advice(instruction, [command], [f"To list all {len(plan.nodes)}:"])
    is_ready_to_start = not (is_resized or plan.changes or plan.rounds > 1 or is_left_to_autoscaler(plan))
    return Advice(instruction, _drain_commands(plan) if is_ready_to_start else [])


def patch_step(plan: Consolidation, *afterward: str) -> Advice | None:
    """Say how the saved requests become a patch of the user's repository, if they are saved."""
    if not (plan.right_sizing and plan.right_sizing.fix_file and plan.fixes):
        return None
    words = ["gate", "PATH", "--base-ref", "HEAD", "--edit", plan.right_sizing.fix_file, "-o", "patch"]
    command = follow_up_command(words, replace(plan.cluster, arguments=[]))
    instruction = "Merge a patch with the new requests, and watch for OOM kills"
    price = [*afterward, "To get the patch, run this in the Git checkout, where PATH is what the cluster deploys:"]
    return Advice(instruction, [command], price)


def _drain_commands(plan: Consolidation) -> list[str]:
    """Cordon all nodes, and drain only the first. The next drain should wait until the evicted pods are ready."""
    names = [node.name for node in plan.nodes]
    if len(" ".join(names)) > _MAX_CORDON_WIDTH:
        return []
    flags = ["--delete-emptydir-data"] if any(node.loses_empty_dir for node in plan.nodes) else []
    drain = shlex.join(["kubectl", "drain", names[0], "--ignore-daemonsets", *flags])
    return [shlex.join(["kubectl", "cordon", *names]), drain] if len(names) > 1 else [drain]
