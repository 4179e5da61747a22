"""Test one pod, at one stage of relaxation, on existing nodes and NodeClaims."""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from enum import StrEnum
from itertools import filterfalse, islice, product
from typing import Final, TypeAlias

from msgspec import Struct

from kschedctl.control_plane.autoscaling.karpenter.constraints import PodConstraints, first_untolerated_taint
from kschedctl.control_plane.autoscaling.karpenter.hosts import PlannedClaim, PlannedHost
from kschedctl.control_plane.autoscaling.karpenter.pod_batch import PodData
from kschedctl.control_plane.autoscaling.karpenter.requirements import (
    ANY_VALUE,
    PossibleLabels,
    RequirementTerms,
    ValueSet,
    intersect,
)
from kschedctl.control_plane.autoscaling.karpenter.settings import KarpenterSettings
from kschedctl.control_plane.autoscaling.karpenter.topology_group import TopologyKind, TopologyRule
from kschedctl.objects.nodes.karpenter_labels import is_well_known
from kschedctl.objects.well_known import HOSTNAME

_MAX_TIE_COMBINATIONS: Final = 256


class ClaimStep(StrEnum):
    """The tests that a pod must pass to get a NodeClaim, in order."""

    DRA = "dra"
    NO_TEMPLATE = "no-template"
    LIMITS = "limits"
    TAINT = "taint"
    VOLUME_LIMIT = "volume-limit"
    REQUIREMENTS = "requirements"
    VOLUME_REQUIREMENTS = "volume-requirements"
    TOPOLOGY = "topology"
    INSTANCE_TYPES = "instance-types"
    MIN_VALUES = "min-values"


class ClaimFailure(Struct, frozen=True):
    """A failed test.

    Attributes:
        step: The test.
        taint_or_key: The taint or label key at fault.
        terms: The requirements that could not be added.
        kind: The kind of topology constraint at fault.
        labels: The requirements that left no instance type.
    """

    step: ClaimStep
    taint_or_key: str = ""
    terms: RequirementTerms = ()
    kind: TopologyKind | None = None
    labels: PossibleLabels | None = None


HostFit: TypeAlias = tuple[PlannedHost, PossibleLabels, int]
"""A host that takes the pod, with the requirements and options that it would have."""


class PodAttempt:
    """Equivalent pods with one set of constraints.

    Most failures are permanent within a pass, because hosts only fill up. Such hosts are recorded in `rejected_hosts`,
    which pods share even if they differ in labels or volumes, and are not tested again.
    """

    def __init__(
        self,
        pod_data: PodData,
        constraints: PodConstraints,
        topology_rules: Sequence[TopologyRule],
        settings: KarpenterSettings,
        rejected_hosts: dict[Hashable, set[PlannedHost]],
    ) -> None:
        self.constraints = constraints
        self._pod_data = pod_data
        self._settings = settings
        self._terms = constraints.active_terms()
        self._host_rules = tuple(rule for rule in topology_rules if rule.group.key == HOSTNAME)
        self._domain_rules = [rule for rule in topology_rules if rule.group.key != HOSTNAME]
        rejection_key = (
            tuple(pod_data.requests.items()),
            pod_data.ports,
            constraints.tolerations,
            self._terms,
            self._host_rules,
        )
        self._rejected_hosts = rejected_hosts.setdefault(rejection_key, set())
        self._adds_requirements = bool(self._domain_rules) or any(pod_data.volume_alternatives)

    def first_fit(self, hosts: Iterable[PlannedHost]) -> HostFit | None:
        """Return the first host that takes the pod. The tests run cheapest first, since no reason is reported."""
        pod_data = self._pod_data
        rejected_hosts = self._rejected_hosts
        narrowing_cache: dict[PossibleLabels, list[PossibleLabels]] = {}
        hosts = filterfalse(rejected_hosts.__contains__, hosts)
        for domain_rule in self._domain_rules:
            hosts = _hosts_in_allowed_domains(hosts, domain_rule)
        for host in hosts:
            if self._host_rules and (rule := self._violated_host_rule(host)):
                if rule.group.kind is not TopologyKind.AFFINITY:
                    rejected_hosts.add(host)
                continue
            if first_untolerated_taint(self.constraints.tolerations, host.taints) or not (
                type_options := host.options_fitting(pod_data)
            ):
                rejected_hosts.add(host)
                continue
            labels = host.labels.narrow(self._terms)
            if isinstance(labels, str) or not (type_options := _remaining_instance_types(host, labels, type_options)):
                rejected_hosts.add(host)
                host.rejection_sets.append(rejected_hosts)
                continue
            if not self._adds_requirements and not pod_data.volumes:
                return host, labels, type_options
            if labels not in narrowing_cache:
                narrowings = self._narrowed_requirements(labels)
                narrowing_cache[labels] = [
                    narrowing for narrowing in narrowings if isinstance(narrowing, PossibleLabels)
                ]
            for narrowed_labels in narrowing_cache[labels]:
                attaching_types = host.options_attaching(pod_data.volumes) if pod_data.volumes else type_options
                if remaining_types := _remaining_instance_types(host, narrowed_labels, type_options & attaching_types):
                    return host, narrowed_labels, remaining_types
        return None

    def try_new_claim(self, claim: PlannedClaim) -> Iterator[HostFit | ClaimFailure]:
        """Test an empty NodeClaim in upstream's order, and yield the outcome of each alternative."""
        if taint := first_untolerated_taint(self.constraints.tolerations, claim.taints):
            yield ClaimFailure(ClaimStep.TAINT, str(taint))
        elif not (type_options := claim.options_attaching(self._pod_data.volumes)) and claim.options:
            yield ClaimFailure(ClaimStep.VOLUME_LIMIT)
        elif isinstance(labels := claim.labels.narrow(self._terms), str):
            yield ClaimFailure(ClaimStep.REQUIREMENTS, labels, self._terms)
        else:
            type_options &= claim.options_fitting(self._pod_data)
            for narrowed in self._narrowed_requirements(labels, self._violated_host_rule(claim)):
                if isinstance(narrowed, ClaimFailure):
                    yield narrowed
                else:
                    yield self._filter_instance_types(claim, narrowed, type_options)

    def _filter_instance_types(
        self, claim: PlannedClaim, labels: PossibleLabels, type_options: int
    ) -> HostFit | ClaimFailure:
        type_options &= claim.template.launchable(labels)
        if not type_options:
            return ClaimFailure(ClaimStep.INSTANCE_TYPES, labels=labels)
        if unmet_min_values := claim.template.unmet_min_values(labels, type_options):
            if not self._settings.relax_min_values:
                return ClaimFailure(ClaimStep.MIN_VALUES, min(unmet_min_values))
            labels = PossibleLabels({**labels.requirements, **unmet_min_values}, is_well_known)
        return claim, labels, type_options

    def _violated_host_rule(self, host: PlannedHost) -> TopologyRule | None:
        for rule in self._host_rules:
            if not rule.allows_host(host.hostname):
                return rule
        return None

    def _narrowed_requirements(
        self, labels: PossibleLabels, violated_rule: TopologyRule | None = None
    ) -> Iterator[PossibleLabels | ClaimFailure]:
        """Add each volume alternative, and then the topology domains."""
        for terms in self._pod_data.volume_alternatives:
            if isinstance(narrowed_labels := labels.narrow(terms), str):
                yield ClaimFailure(ClaimStep.VOLUME_REQUIREMENTS, narrowed_labels, terms)
            elif violated_rule:
                yield ClaimFailure(ClaimStep.TOPOLOGY, HOSTNAME, kind=violated_rule.group.kind)
            else:
                yield from self._add_topology_domains(narrowed_labels)

    def _add_topology_domains(self, labels: PossibleLabels) -> Iterator[PossibleLabels | ClaimFailure]:
        possible_domains = {}
        domain_choices = []
        for rule in self._domain_rules:
            key = rule.group.key
            possible_domains[key] = labels.requirements.get(key, ANY_VALUE)
            domain_choices.append([(key, choice) for choice in rule.next_domain_choices(possible_domains[key])])
            if not domain_choices[-1]:
                yield ClaimFailure(ClaimStep.TOPOLOGY, key, kind=rule.group.kind)
                return
        max_combinations = _MAX_TIE_COMBINATIONS if self._settings.try_all_ties else 1
        for chosen_domains in islice(product(*domain_choices), max_combinations):
            narrowed = labels.narrow(tuple(intersect(possible_domains, chosen_domains).items()))
            yield ClaimFailure(ClaimStep.TOPOLOGY, narrowed) if isinstance(narrowed, str) else narrowed


def _hosts_in_allowed_domains(hosts: Iterable[PlannedHost], rule: TopologyRule) -> Iterator[PlannedHost]:
    """Skip the hosts whose domains a rule excludes, evaluating it once per domain."""
    topology_key = rule.group.key
    allowed_by_domains: dict[ValueSet, bool] = {}
    for host in hosts:
        domains = host.labels.requirements.get(topology_key, ANY_VALUE)
        if domains not in allowed_by_domains:
            allowed_by_domains[domains] = bool(rule.next_domain_choices(domains))
        if allowed_by_domains[domains]:
            yield host


def _remaining_instance_types(host: PlannedHost, labels: PossibleLabels, type_options: int) -> int:
    """Return the options that satisfy the requirements, or 0 if they are too few for `minValues`."""
    if type(host) is not PlannedClaim:
        return type_options
    template = host.template
    type_options &= template.launchable(labels)
    return 0 if template.min_values_keys and template.unmet_min_values(labels, type_options) else type_options
