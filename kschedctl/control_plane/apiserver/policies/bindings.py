"""Pair admission policies with their bindings, before and after a release."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import cached_property
from typing import Any, Final

from msgspec import Struct, to_builtins
from msgspec.structs import replace

from kschedctl.control_plane.admission.policies import PolicyRequest
from kschedctl.control_plane.admission.policy_reads import PolicyReads, reads_of
from kschedctl.control_plane.apiserver.policies.views import RequestViews
from kschedctl.control_plane.apiserver.state import AdmissionState, KnownCluster
from kschedctl.objects.admission_policies import BindingSpec, ParamRef
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import ObjectMeta, TopLevel

_DEFAULT_VALUES: Final = r"\{\}|'\*'|'Equivalent'|'Fail'"


class BoundPolicy(Struct, frozen=True, dict=True, eq=False):
    """A validating or mutating policy with one binding.

    Attributes:
        policy: The policy. It is empty if `lacks_policy`.
        binding: The binding. One that matches everything stands in if only the policy could be read.
        is_changed: Whether they are in force only before or only after the release or the changes.
        doubt: Why it is unknown whether they are in force.
        lacks_policy: Whether only the binding could be read.
    """

    policy: Any
    binding: Any
    is_changed: bool = False
    doubt: str = ""
    lacks_policy: bool = False

    @cached_property
    def effect(self) -> str:
        """A key that the API server's defaults do not change."""
        text = repr([(obj.name, to_builtins(obj.spec)) for obj in (self.policy, self.binding)])
        return re.sub(rf"'\w+': (?:{_DEFAULT_VALUES})(?:, )?", "", text).replace(", }", "}")

    @cached_property
    def reads(self) -> PolicyReads:
        """What its match conditions and validations read."""
        spec = self.policy.spec
        return reads_of(spec, *(validation.expression for validation in getattr(spec, "validations", ())))

    @cached_property
    def validation_reads(self) -> list[PolicyReads]:
        """What the result of each validation depends on."""
        return [reads_of(self.policy.spec, validation.expression) for validation in self.policy.spec.validations]

    def may_cover(self, views: RequestViews) -> bool:
        """Return whether its rules match a request that no dry run has put to it. This builds no document."""
        matches = list(filter(None, (self.policy.spec.match_constraints, self.binding.spec.match_resources)))
        is_open = self.is_changed or not views.request.is_answered
        return is_open and any(all(map(target.meets_rules, matches)) for target in views.targets)

    def masked(self, view: PolicyRequest) -> PolicyRequest:
        """Return a view in which reading a field that was not stored gives an unknown."""
        if view.stored_type is None:
            return view
        unstored = self.reads.unstored_fields(view.stored_type) - {"blockOwnerDeletion" if view.controller else ""}
        return replace(view, hidden_fields=view.hidden_fields | unstored)


def bound_policies(state: AdmissionState, policy_type: type[Any], binding_type: type[Any]) -> list[BoundPolicy]:
    """Return each policy of a kind with each of its bindings."""
    cluster = state.inputs.cluster
    types = (policy_type, binding_type)
    loaded, current = (
        {(kind, obj.name): obj for kind in types for obj in store.all(kind).values()}
        for store in (cluster.store, state.objects)
    )
    applied = {(type(obj), obj.name): obj for obj in state.inputs.release.objects if type(obj) in types}
    unapplied = {key: obj for key, obj in current.items() if key not in applied}
    unapplied |= {key: loaded[key] for key in applied if key in loaded}
    unapplied |= applied if state.inputs.is_after_release else {}
    live, before, after = (
        {bound.effect: bound for bound in _pairs(objects, cluster, *types)}
        for objects in (loaded, unapplied, current | applied)
    )
    return [
        replace(bound, is_changed=effect not in live)
        if effect in before and effect in after
        else replace(bound, is_changed=True, doubt=bound.doubt or "the release changes the policy or its binding")
        for effect, bound in (before | after).items()
    ]


def _pairs(
    objects: Mapping[tuple[type, str], Any], cluster: KnownCluster, policy_type: type[Any], binding_type: type[Any]
) -> Iterator[BoundPolicy]:
    bindings = [obj for obj in objects.values() if type(obj) is binding_type]
    for binding in bindings:
        if policy := objects.get((policy_type, binding.spec.policy_name)):
            yield BoundPolicy(policy, binding)
        elif gap := _gap(cluster, policy_type, binding):
            policy = policy_type(metadata=ObjectMeta(name=binding.spec.policy_name))
            yield BoundPolicy(policy, binding, doubt=gap, lacks_policy=True)
    bound_names = {binding.spec.policy_name for binding in bindings}
    for (kind, name), policy in objects.items():
        if kind is policy_type and name not in bound_names and (gap := _gap(cluster, binding_type, policy)):
            reference = ParamRef(parameter_not_found_action="Allow")
            yield BoundPolicy(policy, binding_type(spec=BindingSpec(name, reference, None, ("Deny",))), doubt=gap)


def _gap(cluster: KnownCluster, kind: type[TopLevel], counterpart: TopLevel) -> str:
    """Return why the input may lack objects of a kind, or "" if it has all."""
    resource = KIND_BY_TYPE[kind].resource
    if kind in cluster.unread:
        return f"{resource} could not be read"
    return f"the input has no {resource}" if kind in cluster.absent and not counterpart.metadata.is_handwritten else ""
