"""The Python API of `plan --shrink`: which nodes can be removed.

    from kschedctl import Cluster, ConsolidationQuestion, consolidate

    answer = consolidate(Cluster.load("prod.json.gz"), ConsolidationQuestion(catalogue="catalogue.yaml"))
    for node in answer.nodes:
        print(node.name, node.pods, node.saved)

The result is a `kschedctl.reports.consolidation.model.Consolidation`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import BinaryIO

from kschedctl.autoscaling.instance_types.files import load_instance_types
from kschedctl.findings.required_kinds import Effects
from kschedctl.findings.subjects import (
    Disruptions,
    NodeAutoscaling,
)
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.options import SimulationOptions
from kschedctl.questions.prepared import PreparedSimulation
from kschedctl.reports.consolidation.build import consolidation_report
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.simulate.build import explainer
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.capacity.headroom import Headroom, check_resources
from kschedctl.whatif.disruption.survival import Survival
from kschedctl.whatif.fleet.catalogue import catalogue_for
from kschedctl.whatif.fleet.consolidation import MOST_WALKS, ConsolidationWish
from kschedctl.whatif.fleet.consolidation import consolidate as shrink
from kschedctl.whatif.simulate import changed_world


class ConsolidationQuestion(SimulationOptions, frozen=True, kw_only=True):
    """Options for `consolidate`, in addition to those of `SimulationOptions`.

    Attributes:
        catalogue: The file of node types and prices, or `-` for `stdin`. If None, all nodes cost the same.
        keep: Nodes that must stay, by name or label selector.
        headroom: Resources to keep free on every node.
        survive_nodes: How many simultaneous node failures the remaining cluster must survive.
        survive_zones: How many simultaneous zone failures the remaining cluster must survive.
        most_walks: The maximum number of removal orders to try.
        fail_mode: What happens to the nodes that fail.
    """

    catalogue: str | None = None
    keep: Sequence[str] = ()
    headroom: Sequence[Headroom] = ()
    survive_nodes: int = 0
    survive_zones: int = 0
    most_walks: int = MOST_WALKS
    fail_mode: FailMode = FailMode.GONE


def consolidate(
    cluster: Cluster,
    question: ConsolidationQuestion,
    *,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> Consolidation:
    """Find nodes to remove, in an order that keeps all pods schedulable and respects PodDisruptionBudgets.

    Raises:
        UsageError: HiGHS is not installed; a change, a node type or `keep` names a missing object; or no node
            has a headroom resource.
        InputError: The catalogue or the manifests are invalid.
    """
    file = (
        load_instance_types(question.catalogue, stdin)
        if question.catalogue
        else cluster.session.autoscaling.instance_types
    )
    ignored = []
    if cluster.autoscales:
        reason = (
            "--autoscale is ignored with --shrink: removing a node saves nothing if an autoscaler replaces it"
        )
        cluster = cluster.with_autoscaling(False)
        ignored.append(NodeAutoscaling(cluster.session, ignored=reason))
    prepared = PreparedSimulation.read(cluster, question, stdin, observer)
    plan = prepared.plan()
    catalogue = None if file is None else catalogue_for(file, changed_world(cluster.objects, plan).nodes)
    check_resources(question.headroom, cluster.session.cluster.nodes.objects)
    wish = ConsolidationWish(
        plan,
        question.headroom,
        () if catalogue is None else catalogue.shapes,
        question.keep,
        Survival(question.survive_nodes, question.survive_zones, question.fail_mode),
        question.most_walks,
    )
    explain = explainer(prepared.head, every_failure=True)
    shrunk = shrink(cluster.session, prepared.scheduling, wish, explain, observer)
    # The drains come first if there are any, because the report's other figures are theirs.
    settled = [
        prepared.settled(run, Effects(drains=True, changes=True))
        for run in (*shrunk.drains[:1], shrunk.found)
    ]
    head = prepared.checked(*settled, Disruptions(cluster.input, shrunk.found, wish.survival), *ignored)
    return consolidation_report(
        shrunk,
        wish,
        head,
        path=None if file is None else file.path,
        priced=catalogue is not None and catalogue.priced,
        changes=prepared.change_texts,
    )
