"""Random scenarios for comparing kschedctl with kube-scheduler."""

from collections.abc import Iterator
from typing import Any

from tools.recorder.scenarios import node_filters, pod_topology
from tools.recorder.scenarios.rng import Rng

_GENERATORS = (
    ("affinity", pod_topology.pod_affinity),
    ("node", node_filters.node_constraints),
    ("topology", pod_topology.topology_spread),
)


def categories(version: str) -> list[str]:
    """Return the categories that are valid for a minor version."""
    return list(dict(_GENERATORS))


def generate(category: str, count: int, seed: int, version: str) -> Iterator[dict[str, Any]]:
    """Generate scenarios. The same arguments give the same scenarios."""
    for index in range(count):
        scenario = dict(_GENERATORS)[category](Rng(f"{category}-{seed}-{index}"))
        yield {"name": f"{category}-{seed}-{index:04d}", **scenario, "kubernetesVersion": version}
