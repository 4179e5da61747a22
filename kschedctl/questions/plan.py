"""The Python API of `plan`: which nodes to add.

    from kschedctl import Cluster, PlanQuestion, plan

    answer = plan(Cluster.load("prod.json.gz"), PlanQuestion(catalogue="catalogue.yaml", manifests=["release/"]))
    for added in answer.nodes:
        print(added.count, added.shape, added.zone, added.cost)

The result is a `kschedctl.reports.plan.model.NodePlan`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import BinaryIO

from kschedctl.autoscaling.instance_types.files import load_instance_types
from kschedctl.errors import InputError, Place, UsageError
from kschedctl.findings.required_kinds import Effects
from kschedctl.findings.subjects import (
    Disruptions,
    PlannedNodes,
)
from kschedctl.objects.apps import DaemonSet
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.options import SimulationOptions
from kschedctl.questions.prepared import PreparedSimulation
from kschedctl.reports.plan.build import plan_report
from kschedctl.reports.plan.model import NodePlan
from kschedctl.reports.simulate.inspection import Inspector
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.capacity.headroom import Headroom, check_resources
from kschedctl.whatif.disruption.survival import Survival
from kschedctl.whatif.fleet.catalogue import catalogue_for
from kschedctl.whatif.fleet.mix import cheapest_fleet
from kschedctl.whatif.fleet.wish import Wish
from kschedctl.whatif.simulate import changed_world


class PlanQuestion(SimulationOptions, frozen=True, kw_only=True):
    """Options for `plan`, in addition to those of `SimulationOptions`.

    Attributes:
        catalogue: The file of node types and prices, or `-` for `stdin`. If empty, the cluster's instance types.
        headroom: Resources to keep free on every node.
        survive_nodes: How many simultaneous node failures the cluster must survive.
        survive_zones: How many simultaneous zone failures the cluster must survive.
        max_cost: The maximum hourly cost, or None for no limit.
        most_trials: The maximum number of node mixes to simulate.
        fail_mode: What happens to the nodes that fail.
    """

    catalogue: str
    headroom: Sequence[Headroom] = ()
    survive_nodes: int = 0
    survive_zones: int = 0
    max_cost: float | None = None
    most_trials: int = 200
    fail_mode: FailMode = FailMode.GONE


def plan(
    cluster: Cluster, question: PlanQuestion, *, stdin: BinaryIO | None = None, observer: Observer = SILENT
) -> NodePlan:
    """Search for the cheapest additional nodes that make the pending pods and the manifests schedulable.

    Raises:
        UsageError: HiGHS is not installed, a change or a node type names a missing object, no node has a
            headroom resource, or the trials ran out before any mix worked.
        InputError: The catalogue or the manifests are invalid.
    """
    file = (
        load_instance_types(question.catalogue, stdin)
        if question.catalogue
        else cluster.session.autoscaling.instance_types
    )
    if file is None:
        raise UsageError("plan requires a catalogue or instance types")
    prepared = PreparedSimulation.read(cluster, question, stdin, observer)
    changed = prepared.plan(
        manifests=sorted(prepared.release.objects, key=lambda obj: not isinstance(obj, DaemonSet))
    )
    # A node type may copy a node that a change adds.
    catalogue = catalogue_for(file, changed_world(cluster.objects, changed).nodes)
    templates = [shape.template for shape in catalogue.shapes if shape.template is not None]
    check_resources(question.headroom, [*cluster.session.cluster.nodes.objects, *templates])
    wish = Wish(
        changed,
        catalogue.shapes,
        question.headroom,
        question.survive_nodes,
        question.survive_zones,
        question.most_trials,
        question.fail_mode,
    )
    fleet = cheapest_fleet(
        cluster.session, prepared.scheduling, wish, Inspector(nodes=False).inspect, observer
    )
    if cluster.autoscales and question.headroom and fleet.found.world.scale_up.nodes:
        fleet.found.world.scale_up.assume(["--headroom is not kept on the nodes that an autoscaler adds"])
    if file.partial and not fleet.possible:
        raise InputError(
            "no plan found, but the list of instance types is incomplete",
            place=Place(file=file.path),
            hint="Save it again without --max-items or --no-paginate.",
        )
    survival = Survival(question.survive_nodes, question.survive_zones, question.fail_mode)
    head = prepared.checked(
        prepared.settled(fleet.found, Effects(new_nodes=bool(templates), changes=True)),
        PlannedNodes(cluster.input, fleet.found),
        Disruptions(cluster.input, fleet.found, survival),
    )
    return plan_report(
        fleet,
        wish,
        catalogue,
        head,
        path=file.path,
        max_cost=question.max_cost,
        changes=prepared.change_texts,
    )
