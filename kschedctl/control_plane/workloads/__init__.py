"""Workload controllers: the pods that they create and the existing pods that they own."""

from kschedctl.control_plane.workloads.expand import expand
from kschedctl.control_plane.workloads.generated_claims import with_generated_claims
from kschedctl.control_plane.workloads.names import generated_names
from kschedctl.control_plane.workloads.ownership import Ownership, PodsByWorkload
from kschedctl.control_plane.workloads.workload import (
    WORKLOAD_TYPES,
    Expansion,
    Workload,
    WorkloadKey,
    replica_count,
    workload_key,
)

__all__ = [
    "WORKLOAD_TYPES",
    "Expansion",
    "Ownership",
    "PodsByWorkload",
    "Workload",
    "WorkloadKey",
    "expand",
    "generated_names",
    "replica_count",
    "with_generated_claims",
    "workload_key",
]
