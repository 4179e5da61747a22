"""Store pods that differ only in name, UID, node and timestamps as a template plus rows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec
from msgspec.structs import replace

from kschedctl.objects.pod import Pod
from kschedctl.sources.snapshots.snapshot import PodRow

_encode = msgspec.json.Encoder(order="deterministic").encode


def fold_pods(pods: Iterable[Pod]) -> tuple[list[bytes], list[PodRow]]:
    """Return the distinct templates, as JSON, and a row for each pod."""
    index_by_template: dict[bytes, int] = {}
    pod_rows = []
    for pod in pods:
        metadata = pod.metadata
        spec = pod.spec
        status = pod.status
        template = replace(
            pod,
            api_version="",
            kind="",
            metadata=replace(metadata, name="", uid="", creation_timestamp=None),
            spec=replace(spec, node_name=""),
            status=replace(status, start_time=None, kschedctl_ready_time=None),
        )
        template_index = index_by_template.setdefault(_encode(template), len(index_by_template))
        pod_rows.append(
            PodRow(
                template=template_index,
                name=metadata.name,
                uid=metadata.uid,
                node_name=spec.node_name,
                creation_timestamp=metadata.creation_timestamp,
                start_time=status.start_time,
                ready_time=status.kschedctl_ready_time,
            )
        )
    return list(index_by_template), pod_rows


def unfold_pods(templates: Sequence[Pod], pod_rows: Iterable[PodRow]) -> Iterator[Pod]:
    """Yield the pods. Replicas share their identical parts in memory."""
    template_parts = [(pod.metadata, pod.spec, pod.status) for pod in templates]
    for row in pod_rows:
        metadata, spec, status = template_parts[row.template]
        if row.start_time is not None:
            status = replace(status, start_time=row.start_time, kschedctl_ready_time=row.ready_time)
        yield Pod(
            api_version="v1",
            kind="Pod",
            metadata=replace(metadata, name=row.name, uid=row.uid, creation_timestamp=row.creation_timestamp),
            spec=replace(spec, node_name=row.node_name) if row.node_name else spec,
            status=status,
        )
