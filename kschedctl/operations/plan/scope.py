"""What a plan answers for: the share of requests that grew, and what it sets aside as beyond the help of nodes."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TypeVar

from msgspec.structs import replace

from kschedctl.diagnosis.findings.checks.replicas import GROWN_SHARE
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.plan.model import NodePlan
from kschedctl.reports.plan.safety import named_workloads
from kschedctl.reports.wording.set_aside import SetAside
from kschedctl.whatif.beyond_help import pending_beyond_help, pinned_workloads
from kschedctl.whatif.changes.growth import Grow
from kschedctl.whatif.changes.replace_pool import ReplacePool
from kschedctl.whatif.growth.pools import grown_share, pools_of
from kschedctl.whatif.node_planning.node_type_catalog import NodeType
from kschedctl.whatif.node_planning.own_node_types import one_node_of_each_type
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, simulate

_PlanT = TypeVar("_PlanT", NodePlan, Consolidation)


def setting_aside(
    prepared: PreparedSimulation, spec: SimulationSpec, offered: Sequence[NodeType] = (), *, for_failures: bool = False
) -> SimulationSpec:
    """Set aside the pending pods that neither the cluster's node types nor the `offered` ones help.

    Only a plan for growth or for failures does so. Any other that adds nodes is about the pending pods.
    """
    session = prepared.cluster.session
    if not (for_failures or any(isinstance(change, Grow) for change in spec.changes)) or not list(session.pending()):
        return spec
    changes = [change for change in spec.changes if not isinstance(change, Grow | ReplacePool)]
    today = simulate(session, prepared.scheduling, replace(spec, changes=changes))
    additions = one_node_of_each_type(today.simulator, offered)
    return replace(spec, set_aside=pending_beyond_help(today.simulator, additions))


def with_scope(report: _PlanT, planned: SimulationResult, survival: FailureTolerance) -> _PlanT:
    """Add what grew and what was set aside, or else the pinned workloads that could be."""
    api_state = planned.api_state
    pinned = []
    if survival.is_required:
        pinned = named_workloads(pinned_workloads(api_state, to_zones=bool(survival.zones)))
    set_aside = SetAside(
        pending=[name for name in report.cluster.already_pending if name in planned.spec.set_aside],
        pinned=pinned if survival.except_pinned else [],
        stores=named_workloads(api_state.short_of_disks),
    )
    share = None
    if any(isinstance(change, Grow) for change in planned.spec.changes):
        share = grown_share(pools_of(planned.base_session.cluster, api_state.loaded), api_state.grown)
    safety = replace(report.safety, pinned=[] if survival.except_pinned else pinned)
    # A plan has keys and sentences of its own for what this note says.
    caveats = [caveat for caveat in report.cluster.caveats if caveat.code != GROWN_SHARE.id]
    cluster = replace(report.cluster, caveats=caveats)
    return replace(report, cluster=cluster, set_aside=set_aside, grown_share=share, safety=safety)
