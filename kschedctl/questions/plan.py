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

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.instance_types.files import load_instance_types
from kschedctl.errors import InputError, Place, UsageError
from kschedctl.objects.apps import DaemonSet
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.disruption_caveats import disruption_caveats
from kschedctl.questions.heads import adds_nodes, head_of, texts_of, with_caveats_of_run
from kschedctl.questions.manifests import read_manifests
from kschedctl.reports.caveats.attach_limits import attach_limits_caveat
from kschedctl.reports.caveats.kinds_read import Effects
from kschedctl.reports.plan.build import plan_report
from kschedctl.reports.plan.model import NodePlan
from kschedctl.reports.simulate.inspection import Inspector
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.whatif.capacity.headroom import Headroom, check_resources
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.disruption.survival import Survival
from kschedctl.whatif.fleet.catalogue import catalogue_for
from kschedctl.whatif.fleet.mix import cheapest_fleet
from kschedctl.whatif.fleet.wish import Wish
from kschedctl.whatif.simulate import Plan as Changed
from kschedctl.whatif.simulate import changed_world


class PlanQuestion(Struct, frozen=True, kw_only=True):
    """Options for `plan`.

    Attributes:
        catalogue: The file of node types and prices, or `-` for `stdin`. If empty, the cluster's instance types.
        manifests: Manifest files or directories to apply, or `-` for `stdin`.
        changes: Changes to apply after the manifests, in order.
        change_texts: How the report describes each change. If None, descriptions are generated.
        headroom: Resources to keep free on every node.
        survive_nodes: How many simultaneous node failures the cluster must survive.
        survive_zones: How many simultaneous zone failures the cluster must survive.
        max_cost: The maximum hourly cost, or None for no limit.
        most_trials: The maximum number of node mixes to simulate.
        namespace: The namespace for manifest objects that have none.
        fail_mode: What happens to the nodes that fail.
        rollout: What happens to the running pods of workloads that the manifests update.
        ignore_pending: Keep pods that were already pending out of the verdict.
    """

    catalogue: str
    manifests: Sequence[str] = ()
    changes: Sequence[Change] = ()
    change_texts: Sequence[str] | None = None
    headroom: Sequence[Headroom] = ()
    survive_nodes: int = 0
    survive_zones: int = 0
    max_cost: float | None = None
    most_trials: int = 200
    namespace: str | None = None
    fail_mode: FailMode = FailMode.GONE
    rollout: RolloutMode = RolloutMode.ROLLING
    ignore_pending: bool = False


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
    release = read_manifests(
        cluster, question.manifests, namespace=question.namespace, stdin=stdin, observer=observer
    )
    daemons_first = sorted(release.objects, key=lambda obj: not isinstance(obj, DaemonSet))
    changed = Changed(
        daemons_first, question.rollout, question.changes, ignore_pending=question.ignore_pending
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
    head = head_of(cluster, release)
    options = replace(cluster.options, every_failure=False, score_single=False)
    fleet = cheapest_fleet(cluster.session, options, wish, Inspector(nodes=False).inspect, observer)
    if cluster.autoscales and question.headroom and fleet.found.world.scale_up.nodes:
        fleet.found.world.scale_up.assume(["--headroom is not kept on the nodes that an autoscaler adds"])
    if file.partial and not fleet.possible:
        raise InputError(
            "no plan found, but the list of instance types is incomplete",
            place=Place(file=file.path),
            hint="Save it again without --max-items or --no-paginate.",
        )
    found = fleet.found
    effects = Effects(
        preempts=bool(found.evictions),
        new_nodes=adds_nodes(question.changes) or bool(templates),
        changes=True,
    )
    survival = Survival(question.survive_nodes, question.survive_zones, question.fail_mode)
    caveats = attach_limits_caveat(found.world), *disruption_caveats(cluster, found, survival)
    head = replace(head, cluster=with_caveats(head.cluster, *caveats))
    return plan_report(
        fleet,
        wish,
        catalogue,
        with_caveats_of_run(head, cluster, found, effects),
        path=file.path,
        max_cost=question.max_cost,
        changes=texts_of(question.changes, question.change_texts),
    )
