"""LeaderWorkerSet: a StatefulSet of leaders, and one of workers for each leader."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate
from kschedctl.sources.operators.templates import resource_name, template_at, with_exclusive_placement, with_labels

_PREFIX: Final = "leaderworkerset.sigs.k8s.io"


def leader_worker_set(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield the leaders, then the workers. `size` includes the leader."""
    name = resource_name(resource)
    spec = resource["spec"]
    annotations = resource["metadata"]["annotations"]
    group_template = spec["leaderWorkerTemplate"]
    group_count = spec["replicas"].group_count()
    topology_key = annotations[f"{_PREFIX}/exclusive-topology"].text()
    claim_templates = [
        claim_template.mapping() | {"spec": claim_template["spec"].claim_spec()}
        for claim_template in group_template["volumeClaimTemplates"].entries()
    ]

    def stateful_set(template: CustomField, replicas: int, full_name: str, first_ordinal: int) -> EmbeddedTemplate:
        pod_template = with_labels(template_at(template, replicas), {f"{_PREFIX}/name": name})
        return replace(
            pod_template,
            full_name=full_name,
            stateful_set_spec={"volumeClaimTemplates": claim_templates, "ordinals": {"start": first_ordinal}},
        )

    def in_group(pod_template: EmbeddedTemplate, group_index: int) -> EmbeddedTemplate:
        pod_template = with_labels(pod_template, {f"{_PREFIX}/group-index": str(group_index)})
        if not topology_key:
            return pod_template
        return with_exclusive_placement(pod_template, f"{_PREFIX}/group-key", f"{name}-{group_index}", topology_key)

    leaders_template = replace(
        stateful_set(group_template["leaderTemplate"] or group_template["workerTemplate"], group_count, name, 0),
        unmodeled=annotations.paths_in_use(f"{_PREFIX}/subgroup-exclusive-topology"),
        unmodeled_update=spec["rolloutStrategy"]["rollingUpdateConfiguration"].paths_in_use("maxSurge", "partition"),
    )
    leaders_template = with_labels(leaders_template, {f"{_PREFIX}/worker-index": "0"})
    if topology_key and group_count:
        # Each leader has its own affinity, so its name and the names of its PVCs are not the real ones.
        unmodeled = leaders_template.unmodeled_update + group_template.paths_in_use("volumeClaimTemplates")
        leader_template = replace(leaders_template, replicas=1, unmodeled_update=unmodeled)
        for i in range(group_count):
            yield in_group(replace(leader_template, full_name=f"{name}-leader-{i}"), i)
    else:
        yield leaders_template
    if (workers_per_group := group_template["size"].count() - 1) > 0:
        for i in range(group_count):
            yield in_group(stateful_set(group_template["workerTemplate"], workers_per_group, f"{name}-{i}", 1), i)
