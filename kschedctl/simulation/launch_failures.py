"""The failed launches that autoscalers have recorded. A node that has joined since ends such a record."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.karpenter import NodeClaim, NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.products.autoscaler_events import AUTOSCALER_COMPONENTS, may_concern_new_nodes
from kschedctl.products.launch_errors import launch_error_of
from kschedctl.simulation.records import Record, Records, created_after
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.workload import key_of

_NOT_YET_TRIED: Final = ("", "AwaitingReconciliation")
_POOL_BACKOFF: Final = 1_800
"""Cluster Autoscaler's longest backoff in seconds. Karpenter retries an instance type sooner."""
_MAX_REPEAT_INTERVAL: Final = 360
"""A Warning that still holds is expected again within this many seconds."""


def node_pool_failures(records: Records) -> dict[str, Record]:
    """Return the most specific failure of each NodePool, from its own records and those of its NodeClaims."""
    warnings = sorted(_warnings(records, "NodePool", "NodeClaim"), key=lambda record: record.seconds or 0)
    return dict(_current_failures(records, [*_unhealthy_conditions(records), *warnings]))


def launch_warnings(records: Records) -> list[Record]:
    """Return the Warnings of all autoscalers that no new node has ended, the most specific first."""
    warnings = sorted(_warnings(records, "NodePool", "NodeClaim"), key=lambda record: record.seconds or 0)
    pool_warnings = [record for _, record in _current_failures(records, warnings)]
    return [*reversed(pool_warnings), *_group_warnings(records)]


def _current_failures(records: Records, failures: Iterable[Record]) -> Iterator[tuple[str, Record]]:
    """Yield the failures that still hold, each with its NodePool. Those with an error of the cloud come last."""
    for record in sorted(failures, key=lambda record: launch_error_of(record.text) is not None):
        kind, _, name = record.subject
        # Karpenter deletes a NodeClaim that fails to launch. Its name is that of the NodePool with a suffix.
        claim = records.store.find(NodeClaim, name)
        pool = name if kind == "NodePool" else name.rpartition("-")[0]
        pool = claim.metadata.labels.get(NODE_POOL, pool) if kind == "NodeClaim" and claim else pool
        if records.store.find(NodePool, pool) and not _has_newer_node(records, record, pool):
            yield pool, replace(record, subject=WorkloadKey(kind, "", name))


def _unhealthy_conditions(records: Records) -> Iterator[Record]:
    """Yield the conditions that report failed launches. A NodePool that is not ready gets no node anyway."""
    store = records.store
    for pool in (pool for pool in store.all(NodePool) if pool.is_ready):
        for condition in (condition for condition in pool.status.conditions if condition.status == "False"):
            yield Record(
                key_of(pool),
                f"{condition.type}=False",
                ": ".join(filter(None, [condition.reason, condition.message])),
            )
    for claim in store.all(NodeClaim):
        for condition in claim.status.conditions:
            if condition.type == "Launched" and condition.status != "True" and condition.reason not in _NOT_YET_TRIED:
                yield Record(
                    key_of(claim), condition.reason, condition.message, time=claim.metadata.creation_timestamp
                )


def _warnings(records: Records, *kinds: str) -> Iterator[Record]:
    """Yield the Warnings about some kinds, within a backoff, unless they are known not to concern new nodes."""
    for record in records.events():
        if record.subject.kind in kinds and record.is_warning and may_concern_new_nodes(record.reason):
            yield from () if records.is_older(_POOL_BACKOFF, record.time) else [record]


def group_failure(records: Records, group: str) -> Record | None:
    """Return Cluster Autoscaler's Warning about all node groups, or about one that its message names."""
    for record in () if records.store.find(NodePool, group) else _group_warnings(records):
        words = set(re.split(r"[\s:/,;]+", record.message))
        # GCE's groups are known as zone/name. A Warning about all groups is repeated while it holds.
        is_concerned = words.issuperset(group.split("/")) or not (
            "group" in words or (record.message and records.is_older(_MAX_REPEAT_INTERVAL, record.time))
        )
        if is_concerned:
            return record
    return None


def _group_warnings(records: Records) -> Iterator[Record]:
    for record in _warnings(records, "ConfigMap"):
        if record.component in ("", *AUTOSCALER_COMPONENTS) and not _has_newer_node(records, record):
            yield record


def _has_newer_node(records: Records, failure: Record, pool: str = "") -> bool:
    """Return whether a NodePool, or else the cluster, has gained a node since a failure."""
    nodes = (node for node in records.store.all(Node) if pool in ("", node.metadata.labels.get(NODE_POOL)))
    return created_after(nodes, failure.seconds)
