"""Replay of recorded Karpenter provisioning passes."""

from __future__ import annotations

from typing import Any, Final, Literal

from msgspec import Struct, field

from kschedctl.control_plane.autoscaling.instance_types.model import InstanceType
from kschedctl.control_plane.autoscaling.karpenter.cluster_view import state_nodes
from kschedctl.control_plane.autoscaling.karpenter.daemon_set_pods import daemon_pods
from kschedctl.control_plane.autoscaling.karpenter.hosts import PlannedClaim
from kschedctl.control_plane.autoscaling.karpenter.instance_type_table import InstanceTypeTable
from kschedctl.control_plane.autoscaling.karpenter.node_claim_template import unusable_reason
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import is_provisionable
from kschedctl.control_plane.autoscaling.karpenter.provisioner import Provisioner
from kschedctl.control_plane.autoscaling.karpenter.requirements import ValueSet
from kschedctl.control_plane.autoscaling.karpenter.resources import in_scheduler_units, sum_amounts
from kschedctl.control_plane.autoscaling.karpenter.settings import KarpenterSettings
from kschedctl.control_plane.scheduler.cache.start_times import parse_start_time
from kschedctl.objects.constraints import TopologySpreadConstraint
from kschedctl.objects.karpenter import NodeClaim, NodePool
from kschedctl.objects.meta import KubeObject, TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import INITIALIZED, REGISTERED
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.products.add_on_versions import Version
from kschedctl.simulation.store import Store

_RECORDED_AT: Final = parse_start_time("2026-01-02T00:00:00Z")


class RecordedSettings(KubeObject, frozen=True):
    """The controller settings of a recorded pass."""

    preference_policy: Literal["", "Respect", "Ignore"] = ""
    min_values_policy: Literal["", "Strict", "BestEffort"] = ""
    scheduler_config: dict[str, dict[str, tuple[TopologySpreadConstraint, ...]]] = field(default_factory=dict)


class KarpenterScenario(Struct, frozen=True):
    """The input of a recorded pass. `stable_fact_keys` lists the facts that are the same in every real run."""

    objects: tuple[TopLevel, ...]
    instance_types: tuple[InstanceType, ...]
    settings: RecordedSettings
    stable_fact_keys: tuple[tuple[str, str], ...] = ()


def replay_karpenter(scenario: KarpenterScenario, version: Version = ()) -> dict[str, Any]:
    """Run one pass of a version of Karpenter, and return its result in the recorded format."""
    api = Store(scenario.objects)
    type_table = InstanceTypeTable(scenario.instance_types)
    recorded_settings = scenario.settings
    settings = KarpenterSettings(
        version=version,
        ignore_preferences=recorded_settings.preference_policy == "Ignore",
        relax_min_values=recorded_settings.min_values_policy == "BestEffort",
        default_spread=recorded_settings.scheduler_config.get("podTopologySpread", {}).get("defaultConstraints", ()),
        now=_RECORDED_AT,
    )
    provisioner = Provisioner(
        api,
        pools=[(pool, type_table) for pool in api.all(NodePool) if _is_usable(pool)],
        nodes=state_nodes(api.all(Node), api.all(NodeClaim)),
        daemon_pods=daemon_pods(api),
        pending_pods=filter(is_provisionable, api.all(Pod)),
        settings=settings,
    )
    provisioner.run()
    return {
        "nodeClaims": [_golden_node_claim(claim) for claim in provisioner.new_claims],
        "existing": {
            host.state.name: [pod.full_name for pod in host.pods] for host in provisioner.existing_nodes if host.pods
        },
        "errors": {pod: {"reasons": sorted(set(map(str, steps)))} for pod, steps in provisioner.errors.items()},
        "ignored": provisioner.batch.ignored,
    }


def _is_usable(pool: NodePool) -> bool:
    """Match the recording setup, which has only the AWS provider and no controller that sets conditions."""
    return bool(pool.status.conditions) and pool.spec.template.spec.node_class_ref.is_ec2 and not unusable_reason(pool)


def _golden_node_claim(claim: PlannedClaim) -> dict[str, Any]:
    offerings = claim.cheapest_offerings()
    type_names = [claim.template.table.types[index].name for index, _ in offerings]
    cheapest_offering = offerings[0][1]
    requests = sum_amounts([claim.requested, claim.template.min_overhead(claim.options)])
    return {
        "nodePool": claim.template.pool.name,
        "pods": [pod.full_name for pod in claim.pods],
        "requirements": {
            key: _golden_requirement(values)
            for key, values in sorted(claim.labels.requirements.items())
            if key not in (HOSTNAME, REGISTERED, INITIALIZED)
        },
        "requests": {name: in_scheduler_units(name, amount) for name, amount in requests.items()},
        "instanceTypes": type_names,
        "cheapest": {
            "instanceType": type_names[0],
            "zone": cheapest_offering.zone,
            "capacityType": cheapest_offering.capacity_type,
            "price": cheapest_offering.price or 0,
        },
    }


def _golden_requirement(values: ValueSet) -> dict[str, Any]:
    fields = {
        "values": sorted(values.values) or None,
        "gte": values.gte,
        "lte": values.lte,
        "minValues": values.min_values,
    }
    return {"operator": values.operator} | {name: value for name, value in fields.items() if value is not None}
