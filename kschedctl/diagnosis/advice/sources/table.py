"""The sources from which the search takes its steps. A new source is one row here, and reaches every command."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

from msgspec import Struct

from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.question import Failures, PodToFix
from kschedctl.diagnosis.advice.sources.admission_steps import quota_steps, request_steps, restored_default_steps
from kschedctl.diagnosis.advice.sources.agent_steps import agent_steps
from kschedctl.diagnosis.advice.sources.anti_affinity_steps import job_label_steps, preferred_rule_steps
from kschedctl.diagnosis.advice.sources.cause_steps import cause_steps, quota_holder_steps
from kschedctl.diagnosis.advice.sources.limit_range_steps import limit_range_steps
from kschedctl.diagnosis.advice.sources.neighbor_steps import neighbor_request_steps, repelling_rule_steps
from kschedctl.diagnosis.advice.sources.new_node_steps import headroom_steps, node_steps, spare_node_steps
from kschedctl.diagnosis.advice.sources.own_limit_steps import own_limit_steps
from kschedctl.diagnosis.advice.sources.pdb_steps import overlap_steps, pdb_steps
from kschedctl.diagnosis.advice.sources.pool_size_steps import pool_size_steps
from kschedctl.diagnosis.advice.sources.proposal_steps import proposal_steps
from kschedctl.diagnosis.advice.sources.question_steps import (
    autoscaler_steps,
    binding_mode_steps,
    deadlock_steps,
    pool_selector_steps,
    stale_pod_steps,
    surge_steps,
    uncordon_steps,
)
from kschedctl.diagnosis.advice.sources.start_steps import (
    dead_node_steps,
    node_name_steps,
    old_revision_steps,
    recreate_steps,
    rejected_pod_steps,
)
from kschedctl.diagnosis.advice.sources.suspect_steps import slip_steps, undo_steps
from kschedctl.diagnosis.advice.sources.workload_steps import (
    pod_steps,
    preemptor_steps,
    workload_repairs,
    workload_steps,
)
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps


class StepSource(Struct, frozen=True):
    """A function that yields proposals for what still fails, best first. Each is one or more steps to add together.

    Attributes:
        propose: The function.
        kind: The typical kind of its steps. The search skips a source once it has a harmless fix of that approach.
        has_alternatives: Whether its steps are worth showing even beside such a fix.
        is_per_workload: Whether each step is for one workload, and so is no alternative if several are blocked.
        handles_refusals: Whether its steps get pods past admission or a check. It then tests their progress itself.
        for_pod: Proposes the same steps for a question about one pod, and needs no simulation for that.
    """

    propose: Callable[[Trials, Failures], Iterator[Steps]]
    kind: FixKind
    has_alternatives: bool = False
    is_per_workload: bool = False
    handles_refusals: bool = False
    for_pod: Callable[[PodToFix, Definitions, Trials | None], Iterator[ChangeStep]] | None = None


SOURCES: Final = (
    StepSource(slip_steps, FixKind.REVERT),
    StepSource(proposal_steps, FixKind.EDIT, has_alternatives=True, handles_refusals=True),
    StepSource(pdb_steps, FixKind.PDB, has_alternatives=True),
    StepSource(overlap_steps, FixKind.PDB),
    StepSource(request_steps, FixKind.REQUEST),
    StepSource(restored_default_steps, FixKind.REVERT),
    StepSource(quota_steps, FixKind.QUOTA),
    StepSource(own_limit_steps, FixKind.SETTING, has_alternatives=True, is_per_workload=True),
    StepSource(quota_holder_steps, FixKind.SETTING, has_alternatives=True),
    StepSource(limit_range_steps, FixKind.QUOTA, has_alternatives=True),
    StepSource(stale_pod_steps, FixKind.MOVE),
    StepSource(old_revision_steps, FixKind.MOVE),
    StepSource(recreate_steps, FixKind.ROLLOUT),
    StepSource(dead_node_steps, FixKind.OUT_OF_SERVICE),
    StepSource(job_label_steps, FixKind.SETTING, has_alternatives=True),
    StepSource(repelling_rule_steps, FixKind.SETTING, has_alternatives=True),
    StepSource(uncordon_steps, FixKind.UNCORDON),
    StepSource(pool_selector_steps, FixKind.SELECTOR_RELAX),
    StepSource(binding_mode_steps, FixKind.STORAGE_CLASS),
    StepSource(agent_steps, FixKind.NODE_AGENT),
    StepSource(autoscaler_steps, FixKind.POOL_LIMIT),
    StepSource(workload_repairs, FixKind.SETTING, is_per_workload=True),
    StepSource(deadlock_steps, FixKind.ROLLOUT),
    StepSource(pool_size_steps, FixKind.NEW_NODE),
    StepSource(node_steps, FixKind.NEW_NODE),
    StepSource(spare_node_steps, FixKind.NEW_NODE),
    StepSource(preemptor_steps, FixKind.REQUEST),
    StepSource(preferred_rule_steps, FixKind.AFFINITY_DROP),
    StepSource(undo_steps, FixKind.UNDO),
    StepSource(workload_steps, FixKind.SETTING, has_alternatives=True, is_per_workload=True, for_pod=pod_steps),
    StepSource(node_name_steps, FixKind.SETTING),
    StepSource(rejected_pod_steps, FixKind.SETTING, handles_refusals=True),
    StepSource(surge_steps, FixKind.ROLLOUT, has_alternatives=True),
    StepSource(neighbor_request_steps, FixKind.REQUEST, has_alternatives=True, is_per_workload=True),
    StepSource(headroom_steps, FixKind.NEW_NODE),
    StepSource(cause_steps, FixKind.SETTING, handles_refusals=True),
)
"""In the order of trying: correct mistakes, fix what more nodes cannot, add capacity, accept a trade-off."""
