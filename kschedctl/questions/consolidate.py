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

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.autoscaling.instance_types.files import load_instance_types
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.disruption_caveats import disruption_caveats
from kschedctl.questions.heads import adds_nodes, head_of, texts_of, with_caveats_of_run
from kschedctl.questions.manifests import read_manifests
from kschedctl.reports.caveats.kinds_read import Effects
from kschedctl.reports.consolidation.build import consolidation_report
from kschedctl.reports.consolidation.model import Consolidation
from kschedctl.reports.model import Caveat
from kschedctl.reports.simulate.build import explainer
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.whatif.capacity.headroom import Headroom, check_resources
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.disruption.survival import Survival
from kschedctl.whatif.fleet.catalogue import catalogue_for
from kschedctl.whatif.fleet.consolidation import MOST_WALKS, ConsolidationWish
from kschedctl.whatif.fleet.consolidation import consolidate as shrink
from kschedctl.whatif.simulate import Plan, changed_world


class ConsolidationQuestion(Struct, frozen=True, kw_only=True):
    """Options for `consolidate`.

    Attributes:
        catalogue: The file of node types and prices, or `-` for `stdin`. If None, all nodes cost the same.
        manifests: Manifest files or directories to apply, or `-` for `stdin`.
        changes: Changes to apply after the manifests, in order.
        change_texts: How the report describes each change. If None, descriptions are generated.
        keep: Nodes that must stay, by name or label selector.
        headroom: Resources to keep free on every node.
        survive_nodes: How many simultaneous node failures the remaining cluster must survive.
        survive_zones: How many simultaneous zone failures the remaining cluster must survive.
        most_walks: The maximum number of removal orders to try.
        namespace: The namespace for manifest objects that have none.
        fail_mode: What happens to the nodes that fail.
        rollout: What happens to the running pods of workloads that the manifests update.
    """

    catalogue: str | None = None
    manifests: Sequence[str] = ()
    changes: Sequence[Change] = ()
    change_texts: Sequence[str] | None = None
    keep: Sequence[str] = ()
    headroom: Sequence[Headroom] = ()
    survive_nodes: int = 0
    survive_zones: int = 0
    most_walks: int = MOST_WALKS
    namespace: str | None = None
    fail_mode: FailMode = FailMode.GONE
    rollout: RolloutMode = RolloutMode.ROLLING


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
    release = read_manifests(
        cluster, question.manifests, namespace=question.namespace, stdin=stdin, observer=observer
    )
    plan = Plan(release.objects, question.rollout, question.changes)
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
    head = head_of(cluster, release)
    if cluster.autoscales:
        text = (
            "--autoscale is ignored with --shrink: removing a node saves nothing if an autoscaler replaces it"
        )
        ignored = Caveat(code="autoscaler-not-modeled", message=text, may_change_answer=False)
        cluster, head = (
            cluster.with_autoscaling(False),
            replace(head, cluster=with_caveats(head.cluster, ignored)),
        )
    options = replace(cluster.options, every_failure=False, score_single=False)
    shrunk = shrink(cluster.session, options, wish, explainer(head, every_failure=True), observer)
    run = shrunk.drains[0] if shrunk.drains else shrunk.found
    effects = Effects(
        preempts=bool(run.evictions),
        drains=True,
        new_nodes=adds_nodes(question.changes),
        changes=True,
    )
    head = replace(
        head, cluster=with_caveats(head.cluster, *disruption_caveats(cluster, shrunk.found, wish.survival))
    )
    if shrunk.drains:
        head = with_caveats_of_run(head, cluster, shrunk.found, effects)
    return consolidation_report(
        shrunk,
        wish,
        with_caveats_of_run(head, cluster, run, effects),
        path=None if file is None else file.path,
        priced=catalogue is not None and catalogue.priced,
        changes=texts_of(question.changes, question.change_texts),
    )
