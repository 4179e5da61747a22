"""Name the constraint that keeps a pod off the nodes and NodeClaims of a pass."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from enum import IntEnum
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.autoscaling.karpenter.constraints import PodConstraints, first_untolerated_taint
from kschedctl.control_plane.autoscaling.karpenter.hosts import PlannedClaim, PlannedHost
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import PodData
from kschedctl.control_plane.autoscaling.karpenter.requirements import (
    ANY_VALUE,
    PossibleLabels,
    RequirementTerms,
    build_terms,
)
from kschedctl.control_plane.autoscaling.karpenter.topology_group import TopologyGroup, TopologyKind, TopologyRule
from kschedctl.objects.well_known import HOSTNAME

_TOPOLOGY_FIELDS: Final = {
    TopologyKind.SPREAD: "spec.topologySpreadConstraints",
    TopologyKind.AFFINITY: "spec.affinity.podAffinity",
    TopologyKind.ANTI_AFFINITY: "spec.affinity.podAntiAffinity",
}


class PinKind(IntEnum):
    """What rejects a pod, from the most surprising to the most ordinary."""

    PREFERENCE = 0
    TOPOLOGY = 1
    VOLUME = 2
    HOST_PORT = 3
    NODE_LABEL = 4
    RESOURCES = 5
    TAINT = 6


class Pin(Struct, frozen=True, order=True):
    """A constraint of a pod, in words and as a field path."""

    kind: PinKind
    text: str
    field: str


def find_pin(
    pod: PodData,
    constraints: PodConstraints,
    rules: Collection[TopologyRule],
    required_groups: Collection[TopologyGroup],
    hosts: Iterable[PlannedHost],
) -> Pin | None:
    """Return why the host that rejects a pod for the fewest reasons rejects it, or None if there is none.

    A tainted host is meant for other pods, so it counts last.
    """
    diagnosis = _Diagnosis(pod, constraints, rules, required_groups)
    pins_by_host = (sorted(set(diagnosis.pins(host))) for host in hosts)
    ranked_pins = ((pins[-1].kind is PinKind.TAINT, len(pins), pins[0]) for pins in pins_by_host if pins)
    return min(ranked_pins, default=(False, 0, None))[2]


LIMITS_PIN: Final = Pin(PinKind.RESOURCES, "its NodePool is at its limits", "spec.limits")


class _Diagnosis:
    def __init__(
        self,
        pod: PodData,
        constraints: PodConstraints,
        rules: Collection[TopologyRule],
        required_groups: Collection[TopologyGroup],
    ) -> None:
        self._pod = pod
        self._constraints = constraints
        self._rules = rules
        self._required_groups = required_groups
        required_terms = constraints.node_term_alternatives()[0]
        self._label_terms = (
            (PinKind.NODE_LABEL, "nodeSelector", "spec.nodeSelector", build_terms(constraints.node_selector)),
            (PinKind.NODE_LABEL, "node affinity", "spec.affinity.nodeAffinity", required_terms),
            (PinKind.PREFERENCE, "preferred node affinity", "spec.affinity.nodeAffinity", constraints.active_terms()),
        )

    def pins(self, host: PlannedHost) -> Iterator[Pin]:
        pod = self._pod
        if taint := first_untolerated_taint(self._constraints.tolerations, host.taints):
            yield Pin(PinKind.TAINT, f"untolerated taint {taint}", "spec.tolerations")
        if resource := host.insufficient_resource(pod):
            yield Pin(PinKind.RESOURCES, f"insufficient {resource}", "spec.containers[].resources.requests")
        elif pod.ports and not host.options_fitting(pod):
            yield Pin(PinKind.HOST_PORT, "host port in use", "spec.containers[].ports")
        if pod.volumes and not host.options_attaching(pod.volumes):
            yield Pin(PinKind.VOLUME, "volume attachment limit", "spec.volumes")
        labels = host.labels
        for kind, name, field, terms in self._label_terms:
            if isinstance(narrowed := _narrow(host, labels, terms), str):
                yield Pin(kind, f"{name} on {narrowed}", field)
                break
            labels = narrowed
        alternatives = [_narrow(host, labels, terms) for terms in pod.volume_alternatives]
        if all(isinstance(narrowed, str) for narrowed in alternatives):
            yield Pin(PinKind.VOLUME, f"volume node affinity on {alternatives[0]}", "spec.volumes")
        labels = next((narrowed for narrowed in alternatives if not isinstance(narrowed, str)), labels)
        for rule in self._rules:
            key = rule.group.key
            if key == HOSTNAME:
                is_allowed = rule.allows_host(host.hostname)
            else:
                is_allowed = bool(rule.next_domain_choices(labels.requirements.get(key, ANY_VALUE)))
            if not is_allowed:
                yield self._topology_pin(rule.group)

    def _topology_pin(self, group: TopologyGroup) -> Pin:
        text = f"{group.kind} on {group.key}"
        field = _TOPOLOGY_FIELDS[group.kind]
        if group not in self._required_groups:
            return Pin(PinKind.PREFERENCE, f"preferred {text}", field)
        if group.kind is TopologyKind.ANTI_AFFINITY and not self._constraints.anti_affinity:
            return Pin(PinKind.TOPOLOGY, f"another pod's anti-affinity on {group.key}", "metadata.labels")
        return Pin(PinKind.TOPOLOGY, f"required {text}", field)


def _narrow(host: PlannedHost, labels: PossibleLabels, terms: RequirementTerms) -> PossibleLabels | str:
    """Add terms to a host's labels, or return the key that conflicts or that leaves no instance type."""
    narrowed = labels.narrow(terms)
    if isinstance(host, PlannedClaim) and terms and not isinstance(narrowed, str):
        return narrowed if host.options & host.template.launchable(narrowed) else terms[0][0]
    return narrowed
