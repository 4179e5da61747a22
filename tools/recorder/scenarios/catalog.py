"""The scenario categories and the versions that they apply to."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any

from tools.recorder.scenarios import (
    batching,
    device_claims,
    device_features,
    device_node_resources,
    device_pools,
    device_sharing,
    edge_cases,
    extenders,
    extreme_values,
    feature_gates,
    group_preemption,
    node_filters,
    pod_groups,
    pod_resources,
    pod_topology,
    preemption,
    preemption_timelines,
    queueing,
    release_changes,
    scheduler_config,
    sequences,
    validation,
    volume_binding,
    volume_limits,
)
from tools.recorder.scenarios.api import (
    Json,
)
from tools.recorder.scenarios.rng import Rng, ScenarioGenerator

_OLDEST_MINOR = 34


@dataclass(frozen=True)
class _Category:
    """A category in a range of versions.

    Attributes:
        name: The name of the golden file, and the prefix of scenario names.
        build: Builds a scenario from the random draws, its index, and its name.
        since: The first minor version, such as 36 for 1.36.
        until: The last minor version, or None to include future ones.
        seed_format: The seed of one scenario. Changing it changes every scenario of the category.
        upgrade: Whether to adapt scenarios to 1.38 and later. Off if locked gates are set on purpose.
    """

    name: str
    build: Callable[[Rng, int, str], Json]
    since: int = _OLDEST_MINOR
    until: int | None = None
    seed_format: str = "{name}-{seed}-{index}"
    upgrade: bool = True

    def scenario(self, seed: int, index: int, minor: int) -> Json:
        """Build one scenario, independently of the scenarios before it."""
        rng = Rng(self.seed_format.format(name=self.name, seed=seed, index=index))
        name = f"{self.name}-{seed}-{index:04d}"
        scenario = self.build(rng, index, name)
        if self.upgrade and minor >= 38:
            release_changes.upgrade_to_1_38(scenario)
        return {"name": name, **scenario, "kubernetesVersion": f"1.{minor}"}


def _category(name: str, *generators: ScenarioGenerator, **options: Any) -> _Category:
    """Define a category whose generators take turns."""
    return _Category(name, lambda rng, index, _: generators[index % len(generators)](rng), **options)


def _alpha_groups(name: str, generator: Callable[..., Json]) -> _Category:
    return _category(
        name, partial(generator, alpha=True), since=36, until=36, seed_format="{name}-1.36-{seed}-{index}"
    )


def _beta_groups(name: str, generator: ScenarioGenerator) -> _Category:
    return _category(name, generator, since=37, seed_format="{name}-1.37-{seed}-{index}")


_CATEGORIES = (
    # Nodes, resources, and topology.
    _category("node", node_filters.node_constraints),
    _category("declared", node_filters.declared_features, since=35),
    _category("tolops", node_filters.toleration_operators, since=35),
    _category("resources", pod_resources.request_arithmetic),
    _category("resize", pod_resources.resize),
    _category("podlevel", pod_resources.pod_level_scores, since=38),
    _category("topology", pod_topology.topology_spread),
    _category("spreadall", pod_topology.empty_spread_selectors, since=38),
    _category("affinity", pod_topology.pod_affinity),
    # Storage.
    _category("volumes", volume_binding.volumes),
    _category("capacity", volume_binding.storage_capacity),
    _category("limits", volume_limits.attach_limits),
    _category("limscale", volume_limits.limit_scaling, since=36),
    # Devices.
    _category("dra", device_claims.basic),
    # 1.37 watches only v1 DeviceTaintRules, and the recorder does not convert objects. `news` covers the rules there.
    _category("taintrules", device_claims.beta_taint_rules, since=36, until=36),
    _category("taintrules", device_claims.beta_taint_rules, since=38),
    _category("dra-advanced", device_sharing.mixed),
    _category("dra2", device_pools.pools_and_allocations),
    _category("dra3", device_features.allocator_rules, since=38),
    _category("dralists", device_features.list_attributes, since=38),
    _category("dranode", device_node_resources.node_allocatable, since=38),
    # Preemption.
    _category("preemption", preemption.basic),
    _category("preempt2", preemption.tied_candidates),
    _category("victims", preemption.victim_order, since=38),
    _category("inflight", preemption_timelines.in_flight),
    _category("deferred", preemption_timelines.deferred_resizes, since=38),
    # Sequences and the queue. The real cycle of 1.34 breaks ties at random, so it cannot be recorded.
    _category("sequence", sequences.mixed),
    _category("bigseq", sequences.large_mixed),
    _category("native", sequences.native_cycle, since=35),
    _category("bignative", sequences.large_native_cycle, since=35),
    _category("zones", sequences.zone_order, since=35),
    _category("sampling", sequences.sampling, since=38),
    _category("queue", queueing.cluster_events),
    _category("wakeups", queueing.queueing_hints, since=38),
    _category("batching", batching.equivalent_pods, since=35),
    # Pod groups.
    _alpha_groups("gang", pod_groups.gangs),
    _alpha_groups("gangtopo", pod_groups.topology),
    _alpha_groups("gangdra", pod_groups.resource_claims),
    _alpha_groups("gangpreempt", group_preemption.group_preemptors),
    _alpha_groups("gangvictim", group_preemption.group_victims),
    _beta_groups("gang", pod_groups.gangs),
    _beta_groups("gangtopo", pod_groups.topology),
    _beta_groups("gangdra", pod_groups.resource_claims),
    _beta_groups("gangcomposite", pod_groups.composites),
    _beta_groups("gangpreempt", group_preemption.group_preemptors),
    _beta_groups("gangvictim", group_preemption.group_victims),
    _beta_groups("gangcpreempt", group_preemption.composites),
    # Unusual input.
    _category("misc", edge_cases.pod_states),
    _category("edge", edge_cases.rare_paths),
    _category("ghost", edge_cases.missing_nodes),
    _category("odd", extreme_values.empty_and_extreme),
    _category("overflow", extreme_values.overflow, since=38),
    _category("invalid", validation.borderline_pods),
    # Scheduler settings and differences between releases.
    _category("config", scheduler_config.common_settings),
    _category("config2", scheduler_config.unusual_settings),
    _category("extender", extenders.scripted_replies),
    _category("gates34", feature_gates.gates_1_34, until=34),
    _category("gates", feature_gates.gates_1_36, since=36, until=36),
    _Category("gates", feature_gates.gates_1_38, since=38, upgrade=False),
    _category("news", *release_changes.TOPICS_1_35, since=35, until=35, seed_format="{seed}-{index}"),
    _category("news", *release_changes.TOPICS_1_37, since=37, until=37, seed_format="{seed}-{index}"),
    _category("news", *release_changes.TOPICS_SINCE_1_37, since=38),
)


def categories(version: str) -> list[str]:
    """Return the sorted categories of a minor version, such as "1.37". A future version gets those of the newest.

    Raises:
        ValueError: The version is malformed or too old.
    """
    return sorted(_categories_of(_parse_minor(version)))


def generate(category: str, count: int, seed: int, version: str) -> Iterator[dict[str, Any]]:
    """Generate scenarios lazily. The same arguments give the same scenarios, and a larger count only adds more.

    Raises:
        ValueError: The version is malformed or too old, or does not have the category.
    """
    minor = _parse_minor(version)
    available = _categories_of(minor)
    if category not in available:
        raise ValueError(f"category {category!r} not found for {version}; use one of {', '.join(sorted(available))}")
    return (available[category].scenario(seed, index, minor) for index in range(count))


def _categories_of(minor: int) -> dict[str, _Category]:
    return {
        category.name: category for category in _CATEGORIES if category.since <= minor <= (category.until or minor)
    }


def _parse_minor(version: str) -> int:
    match = re.fullmatch(r"1\.([0-9]+)", version)
    if match is None or int(match[1]) < _OLDEST_MINOR:
        raise ValueError(f"no scenarios for version {version!r}; use a minor version, 1.{_OLDEST_MINOR} or later")
    return int(match[1])
