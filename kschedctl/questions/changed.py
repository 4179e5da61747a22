"""Apply changes to a cluster before `explain` or `preempt` evaluates a pod."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.findings.subjects import (
    SettledCluster,
)
from kschedctl.objects.phrases import plural
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.inspectors import newly_closed
from kschedctl.questions.options import SimulationOptions
from kschedctl.questions.prepared import PreparedSimulation
from kschedctl.simulation.world import World
from kschedctl.whatif.changes.changes import Change, Prioritize
from kschedctl.whatif.changes.targets import is_there
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.simulate import SimulationResult, start


def changed(
    cluster: Cluster,
    changes: Sequence[Change],
    change_texts: Sequence[str] | None = None,
    *,
    candidates: bool = False,
) -> Cluster:
    """Return a copy of a cluster with changes applied.

    Replacement pods and new pods are scheduled, including the DaemonSet pods of new nodes. Pods that were
    already pending stay pending.

    Args:
        cluster: The cluster. It is not modified.
        changes: Changes to apply, in order.
        change_texts: How the report describes each change. If None, descriptions are generated.
        candidates: Whether a priority change may refer to manifests that are loaded later.

    Raises:
        UsageError: The target of a change was not found.
    """
    if not changes:
        return cluster
    options = SimulationOptions(changes=changes, change_texts=change_texts)
    prepared = PreparedSimulation(cluster, options, Release())
    asked, texts = changes, tuple(prepared.change_texts)
    priorities = tuple(one for one in asked if isinstance(one, Prioritize)) if candidates else ()
    if priorities:
        before = World(cluster.objects)
        changes = [one for one in asked if one not in priorities or is_there(before, one.reference)]
    plan = prepared.plan(changes=changes)
    simulator = start(cluster.session, prepared.scheduling, plan, pending=False)
    simulator.settle()
    objects = simulator.objects()
    settled = SettledCluster(
        cluster.input, SimulationResult(simulator, plan, cluster.session), is_preparation=True
    )
    caveats = (*cluster.change_caveats, *cluster.caveats(settled))
    if added := simulator.world.scale_up.nodes:
        texts += (f"{added[0].autoscaler} adds {plural(len(added), 'node')}",)
    made: Cluster = replace(
        cluster,
        objects=objects,
        changes=texts,
        priorities=priorities,
        change_caveats=caveats,
        autoscaling=simulator.world.autoscaling,
    )
    after = cluster.session.with_objects(made.objects, cluster.options)
    after.autoscaling = simulator.world.autoscaling
    made = replace(made, closed=newly_closed(cluster.session.cluster, after.cluster))
    made.__dict__["session"] = after
    return made
