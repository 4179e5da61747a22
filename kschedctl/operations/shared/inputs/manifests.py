"""Read manifests, and reject workloads and pod groups that the API server would reject."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, BinaryIO, cast

from msgspec.structs import replace

from kschedctl.control_plane.admission.pod_groups import new_group_problems
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.scheduler.framework.versions.served_apis import unserved_api_error
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads import Workload as AnyWorkload
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.errors import InputError, Place
from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup, Workload
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.simulation.session import admission_context
from kschedctl.sources.manifests.charts import RenderedChart
from kschedctl.sources.operators.embedded_template import embedded_template_path
from kschedctl.sources.parsing.document import raise_all
from kschedctl.whatif.evaluation.candidates import api_version_errors
from kschedctl.whatif.manifests import load_manifests, with_referenced_templates

if TYPE_CHECKING:
    from kschedctl.whatif.changes.changes import Change


def read_manifests(
    cluster: Cluster,
    paths: Sequence[str],
    *,
    namespace: str | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
    changes: Sequence[Change] = (),
    base: ManifestSet | None = None,
    is_base: bool = False,
) -> ManifestSet:
    """Read manifests for a cluster. An invalid workload or pod group is an error; an invalid pod is a result.

    Args:
        cluster: The cluster that they will be applied to.
        paths: As for `sources.load`.
        namespace: The namespace for objects that have none, as with `kubectl -n`.
        stdin: The stream to read for the path `-`.
        observer: Receives warnings about skipped input.
        changes: The changes that go with them. JSON Patches for their objects are applied here, and a dry run
            creates the objects that the changes delete.
        base: The base revision, with which custom resources are compared.
        is_base: Whether these manifests are that revision.

    Raises:
        InputError: The manifests are invalid.
        InputErrors: There are several such problems.
        UsageError: The target of a priority change is in neither the manifests nor the cluster.
    """
    pod_templates = cluster.pod_templates
    manifests = load_manifests(paths, namespace=namespace, pod_templates=pod_templates, stdin=stdin, observer=observer)
    if manifests.raw_input and (repeating := manifests.raw_input.with_repeated_keys):
        from kschedctl.operations.shared.inputs.repeated_keys import repeated_key_errors  # rarely needed

        raise_all(list(repeated_key_errors(repeating, manifests, cluster.objects)))
    if cluster.omissions.supplied_fields:
        manifests = replace(manifests, objects=tuple(map(cluster.omissions.kept_in, manifests.objects)))
    if paths and (live_bundles := cluster.exported.bundles()):
        manifests = replace(manifests, live_bundles=live_bundles)
    if paths and (controllers := [obj for obj in cluster.objects if type(obj) is Deployment and obj.kschedctl_flags]):
        manifests = replace(manifests, live_controllers=controllers)
    manifests = _merged_into_cluster(manifests, cluster, paths, manifests if is_base else base)
    if paths and (cluster.question.patches or cluster.question.deletions or changes):
        from kschedctl.whatif.changes.object_changes import with_patches  # slow to import

        manifests = with_patches(
            manifests, (*cluster.question.deletions, *cluster.question.patches, *changes), pod_templates
        )
    raise_all(api_version_errors(manifests))
    raise_all(list(_invalid_workload_errors(manifests)))
    manifests = with_referenced_templates(manifests, cluster.objects)
    if manifests.embedded_templates:
        from kschedctl.whatif.operator_context import with_operator_context  # rarely needed

        earlier = manifests if is_base else base or ManifestSet()
        base_resources = {key: document.data for key, document in earlier.custom_resources}
        manifests = replace(manifests, base_resources=base_resources, live_resources=cluster.custom_resources)
        manifests = with_operator_context(manifests, cluster.objects, pod_templates)
    for chart in (path for path in paths if isinstance(path, RenderedChart)):
        from kschedctl.operations.shared.inputs.helm_output import as_applied_by_helm  # rarely needed

        manifests = as_applied_by_helm(manifests, chart, cluster)
    if cluster.question.priorities and paths:
        from kschedctl.operations.shared.inputs.priority_overrides import with_priority_overrides  # rarely needed

        manifests = with_priority_overrides(manifests, cluster)
    if cluster.scheduler.gates.enabled("GenericWorkload"):
        raise_all(list(_invalid_pod_group_errors(manifests, cluster)))
    if cluster.dry_run_client is not None:
        from kschedctl.live.release_dry_run import with_dry_run

        changes = (*cluster.question.deletions, *changes)
        manifests = with_dry_run(manifests, cluster.dry_run_client, cluster.objects, namespace, observer, changes)
    return manifests


def _merged_into_cluster(
    manifests: ManifestSet, cluster: Cluster, paths: Sequence[str], base: ManifestSet | None
) -> ManifestSet:
    """Return the manifests as the API server would store them, if the input shows how their tool merges them."""
    chart = next((path for path in paths if isinstance(path, RenderedChart)), None)
    mergeable = [obj for obj in manifests.objects if type(obj) is not Pod or _repeats_constraint(obj)]
    kinds = set(map(type, mergeable))
    names = {obj.metadata.name for obj in mergeable}
    namesakes = [obj for obj in cluster.objects if type(obj) in kinds and obj.metadata.name in names] if kinds else []
    is_stored = chart is not None and bool(chart.stored.strip())
    shows_tool = any(obj.metadata.kschedctl_ownership or type(obj) is Pod for obj in namesakes)
    if not (is_stored or (chart and base) or shows_tool):
        return manifests
    from kschedctl.operations.shared.inputs.helm_output import stored_release  # a new object needs neither
    from kschedctl.whatif.changes.merges import with_merges

    previous = stored_release(chart, cluster) if chart and is_stored else base
    live = namesakes + [obj for obj in cluster.objects if type(obj) is ReplicaSet and _owner_name(obj) in names]
    return with_merges(replace(manifests, helm=chart.run if chart else None), live, previous, is_stored=is_stored)


def _repeats_constraint(pod: Pod) -> bool:
    """That is the only case in which the merge of a Pod differs from its manifest in a field that is simulated."""
    constraints = pod.spec.topology_spread_constraints
    return any(constraint in constraints[:index] for index, constraint in enumerate(constraints))


def _owner_name(replica_set: ReplicaSet) -> str | None:
    owner = replica_set.metadata.controller
    return owner.name if owner else None


def _uses_other_schema_version(obj: PodGroup | CompositePodGroup | Workload, cluster: Cluster) -> bool:
    """Return whether a Workload uses another Kubernetes version's schema. That gets a caveat, not an error."""
    version = cluster.scheduler.version
    return isinstance(obj, Workload) and bool(unserved_api_error("Workload", obj.api_version, version))


def _invalid_workload_errors(manifest_set: ManifestSet) -> Iterator[InputError]:
    for obj, place in zip(manifest_set.objects, manifest_set.source_locations, strict=True):
        if isinstance(obj, WORKLOAD_TYPES) and embedded_template_path(obj) is None:
            from kschedctl.control_plane.admission.validation.workloads import workload_problems

            merge = manifest_set.merges.get(key_of(obj))
            for problem in workload_problems(obj):
                # If only the merge is invalid, the input is not. Admission reports that.
                if merge is None or problem in workload_problems(cast("AnyWorkload", merge.manifest)):
                    yield _rejection_error(obj, problem, place)


def _rejection_error(obj: TopLevel, problem: FieldProblem, place: Place) -> InputError:
    return InputError(
        f"the API server would reject {obj.kind} {obj.full_name}: {problem.message}",
        place=Place(place.file, place.document, place.line, problem.path or None, place.template),
        hint=problem.hint,
    )


def _invalid_pod_group_errors(manifest_set: ManifestSet, cluster: Cluster) -> Iterator[InputError]:
    located_groups = [
        (obj, place)
        for obj, place in zip(manifest_set.objects, manifest_set.source_locations, strict=True)
        if isinstance(obj, PodGroup | CompositePodGroup | Workload) and not _uses_other_schema_version(obj, cluster)
    ]
    if not located_groups:
        return
    context = admission_context([*cluster.objects, *manifest_set.objects], cluster.scheduler.gates)
    for group_object, place in located_groups:
        for problem in new_group_problems(group_object, context):
            yield _rejection_error(group_object, problem, place)
