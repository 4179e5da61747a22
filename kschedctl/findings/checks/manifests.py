"""Checks for likely mistakes in manifests, and for their side effects."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.findings.finding import Finding, Weight, unknown_if
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    AppliedObjects,
    AppliedWorkloads,
    CreatedPods,
    SettledCluster,
)
from kschedctl.objects.core import Namespace, Service
from kschedctl.objects.dra import ResourceClaim, ResourceClaimTemplate
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.objects.workload_autoscalers import HorizontalPodAutoscaler, ScaledObject
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.simulation.stages import Stage
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.helm_hooks import HelmRelease
from kschedctl.workloads.workload import user_facing_key

# Deploy tools differ in whether they reject unknown fields or drop them, and the cluster may know newer ones.
UNKNOWN_FIELDS = register(
    "unknown-fields",
    Stage.APPLY,
    Weight.UNKNOWN,
    "The manifests have fields that the API does not define.",
    "the manifests have unknown fields",
    "Correct or remove the unknown fields",
    is_mistake=True,
)
MEMORY_IN_MILLIBYTES = register(
    "memory-in-millibytes",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A memory request has the suffix m (thousandths of a byte). A note if an existing pod has it too.",
    "a memory request has the wrong unit",
    "Correct the unit of the memory requests that end in m",
    is_mistake=True,
)
CLUSTER_CHANGED = register(
    "cluster-changed-by-candidates",
    Stage.APPLY,
    Weight.NOTE,
    "The manifests also add or replace cluster objects, such as nodes.",
)
HOOKS_NOT_PHASED = register(
    "hooks-not-phased",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A queue replay started Helm hooks together with the release.",
    "Helm hooks ran out of order",
)

_MAX_FIELDS: Final = 4
_USUAL: Final = (
    Namespace,
    Service,
    PersistentVolumeClaim,
    ResourceClaim,
    ResourceClaimTemplate,
    HorizontalPodAutoscaler,
    ScaledObject,
    *WORKLOAD_TYPES,
)
"""Kinds that normally accompany a workload. Any other kind counts as a change to the cluster."""


@runs_on(AppliedWorkloads)
def unknown_fields(applied: AppliedWorkloads) -> Iterator[Finding]:
    """Report unknown fields, since the evaluated pod may not be the intended one."""
    if fields := applied.unknown_fields:
        entries = [
            f"{f.place.field} ({f.place.without_field}{f'; {f.hint}' if f.hint else ''})" for f in fields
        ]
        yield UNKNOWN_FIELDS.finding(
            f"ignored unknown fields that the API server would reject: {format_names(entries, _MAX_FIELDS)}",
            place=fields[0].place,
        )


@runs_on(AppliedObjects)
def cluster_objects(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report each file that adds or replaces cluster objects beside a single pod."""
    if (candidates := manifests.candidates) is None:
        return
    live = {
        (type(obj), obj.namespace, obj.name): obj
        for obj in manifests.cluster.objects
        if not isinstance(obj, Pod)
    }
    by_file: dict[str, tuple[Counter[str], Counter[str]]] = {}
    for obj, file in zip(candidates.other_objects, candidates.other_object_files, strict=True):
        known = live.get((type(obj), obj.namespace, obj.name))
        if not isinstance(obj, _USUAL) and known != obj:
            added, replaced = by_file.setdefault(file, (Counter(), Counter()))
            (added if known is None else replaced)[KIND_BY_TYPE[type(obj)].kind] += 1
    for file, (added, replaced) in by_file.items():
        parts = [f"adds {_pod_count_text(added)} to the cluster"] if added else []
        parts += [f"replaces {_pod_count_text(replaced)} in the cluster"] if replaced else []
        yield CLUSTER_CHANGED.finding(f"{file or 'the input'} also {' and '.join(parts)}")


def _pod_count_text(kinds: Counter[str]) -> str:
    return ", ".join(f"{count} {kind}" for kind, count in sorted(kinds.items()))


@runs_on(CreatedPods)
def millibytes(new: CreatedPods) -> Iterator[Finding]:
    """Report each memory request such as `512m`, which is valid but means less than one byte.

    The intended request might not fit, so it counts unless an existing pod already has that container and request.
    """
    requests = _millibyte_requests(new.pods)
    existing = _millibyte_requests(new.cluster.session.loaded_pods) if requests else {}
    for key, record in requests.items():
        _, container, _, request = key
        yield MEMORY_IN_MILLIBYTES.finding(
            f"container {container} of {record.full_name} requests memory {request}, which counts as "
            f"almost none because m means thousandths of a byte. Did you mean {request[:-1]}Mi? "
            "Correct it and run again, as the pod may then not fit",
            weight=unknown_if(key not in existing),
        )


def _millibyte_requests(pods: Iterable[PodRecord]) -> dict[tuple[str, str, str, str], PodRecord]:
    """Map each namespace, container name, untagged image and millibyte request to one of its pods."""
    return {
        (record.namespace, container.name, re.sub("[:@][^/:@]*", "", container.image), request): record
        for record in {record.pod_class.index: record for record in pods}.values()
        for container in (*record.pod.spec.init_containers, *record.pod.spec.containers)
        if re.fullmatch("[1-9][0-9]{0,4}m", request := str(container.resources.requests.get("memory")))
    }


@runs_on(SettledCluster)
def unphased_hooks(settled: SettledCluster) -> Iterator[Finding]:
    """Name the Helm hooks whose pods a queue replay started out of phase."""
    plan = settled.result.spec
    if plan.replay is None:
        return
    helm = HelmRelease(plan.manifests, settled.cluster.objects)
    if hooks := sorted(
        {
            user_facing_key(h)
            for h in (*helm.pre_hooks, *helm.post_hooks)
            if isinstance(h, (Pod, *WORKLOAD_TYPES))
        },
        key=str,
    ):
        yield HOOKS_NOT_PHASED.finding(
            "a queue replay starts Helm hooks together with the release, not before or after it: "
            f"{format_names(list(map(str, hooks)))}",
            hooks,
        )
