"""LeaderWorkerSet: a StatefulSet of leaders, and one of workers for each leader."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.sources.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.templates import (
    resource_name,
    template_at,
    with_exclusive_placement,
    with_labels,
)

_PREFIX: Final = "leaderworkerset.sigs.k8s.io"


def leader_worker_set(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the leaders, then the workers. `size` includes the leader."""
    name, spec, annotations = resource_name(resource), resource["spec"], resource["metadata"]["annotations"]
    group, groups = spec["leaderWorkerTemplate"], spec["replicas"].group_count()
    topology_key = annotations[f"{_PREFIX}/exclusive-topology"].text()
    claims = [c.mapping() | {"spec": c["spec"].claim_spec()} for c in group["volumeClaimTemplates"].entries()]

    def stateful_set(template: CustomField, replicas: int, full_name: str, start: int) -> EmbeddedTemplate:
        pod_template = with_labels(template_at(template, replicas), {f"{_PREFIX}/name": name})
        return replace(
            pod_template,
            full_name=full_name,
            stateful_set_spec={"volumeClaimTemplates": claims, "ordinals": {"start": start}},
        )

    def in_group(pod_template: EmbeddedTemplate, index: int) -> EmbeddedTemplate:
        pod_template = with_labels(pod_template, {f"{_PREFIX}/group-index": str(index)})
        return (
            with_exclusive_placement(pod_template, f"{_PREFIX}/group-key", f"{name}-{index}", topology_key)
            if topology_key
            else pod_template
        )

    leaders = replace(
        stateful_set(group["leaderTemplate"] or group["workerTemplate"], groups, name, 0),
        unmodeled=annotations.paths_in_use(f"{_PREFIX}/subgroup-exclusive-topology"),
        unmodeled_update=spec["rolloutStrategy"]["rollingUpdateConfiguration"].paths_in_use(
            "maxSurge", "partition"
        ),
    )
    leaders = with_labels(leaders, {f"{_PREFIX}/worker-index": "0"})
    if topology_key and groups:
        # Each leader has its own affinity, so its name and the names of its PVCs are not the real ones.
        leaders = replace(
            leaders, unmodeled_update=leaders.unmodeled_update + group.paths_in_use("volumeClaimTemplates")
        )
        yield from (
            in_group(replace(leaders, replicas=1, full_name=f"{name}-leader-{i}"), i) for i in range(groups)
        )
    else:
        yield leaders
    if (workers := group["size"].count() - 1) > 0:
        yield from (
            in_group(stateful_set(group["workerTemplate"], workers, f"{name}-{i}", 1), i)
            for i in range(groups)
        )
