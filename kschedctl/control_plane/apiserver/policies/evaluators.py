"""Decide what the bound policies make of a request, from the best evidence that the input has."""

from __future__ import annotations

import json
import re
from collections.abc import Hashable, Iterator
from functools import cache, cached_property, partial
from typing import Any, ClassVar, Final

from msgspec.structs import replace

from kschedctl.control_plane.admission import policies
from kschedctl.control_plane.admission.policies import PolicyRefusal, PolicyRequest
from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.policies.bindings import BoundPolicy, bound_policies
from kschedctl.control_plane.apiserver.policies.documents import template_key
from kschedctl.control_plane.apiserver.policies.outcomes import READS_NAME, PolicyOutcome, outcome_digests, read_fields
from kschedctl.control_plane.apiserver.policies.parameters import overwrites_parameter, parameters_of
from kschedctl.control_plane.apiserver.policies.views import RequestViews
from kschedctl.control_plane.apiserver.policies.witnesses import is_admitted_under, witness_of
from kschedctl.control_plane.apiserver.request import AdmissionRequest, Verb
from kschedctl.control_plane.apiserver.state import AdmissionState
from kschedctl.control_plane.workloads.workload import key_of, setting_of
from kschedctl.objects import admission_policies as api
from kschedctl.objects.extensions import MutatingWebhookConfiguration
from kschedctl.objects.manifest_spec import pod_spec_of
from kschedctl.objects.patches.json_patch import pointer, split_pointer, value_at
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.sources.operators.embedded_template import embedded_template_path

_ASK_SERVER: Final = "Ask the API server with --server-dry-run"
_ASK_KUBECTL: Final = "Ask the API server by making the same request with kubectl and --dry-run=server"
_READS_IDENTITY: Final = re.compile(
    f"{READS_NAME.pattern}|resourceNames|hostname|claimName|matchFields|pod-name|-index|topology[.]"
)
_MAX_READ_FIELDS: Final = 3
_QUOTABLE_FIELDS: Final = frozenset(
    {"image", "labels", "nodeSelector", "priorityClassName", "replicas", "resources", "securityContext"}
)
"""The fields whose values a report may show. Others, such as `env`, can hold credentials."""
_MAX_CACHED: Final = 4096


class PolicyEvaluator:
    """The policies of one kind in one state of a cluster."""

    types: ClassVar[tuple[type[Any], type[Any]]]

    def __init__(self, state: AdmissionState) -> None:
        self.state = state
        self.bound = bound_policies(state, *self.types)
        self._reads_identity = any(_READS_IDENTITY.search(bound.effect) for bound in self.bound)
        # Each entry holds its request, so that the identities in its key stay unique.
        self._answers: dict[Hashable, tuple[AdmissionRequest, list[RuleViolation]]] = {}

    def violations(self, request: AdmissionRequest) -> list[RuleViolation]:
        """Return one violation for each policy that objects to a request, or may."""
        key = self._cache_key(request)
        if key not in self._answers:
            if len(self._answers) >= _MAX_CACHED:
                self._answers.clear()
            views = RequestViews(self.state, request)
            violations = filter(None, (self._violation(bound, views) for bound in self.bound))
            by_policy: dict[object, RuleViolation] = {}
            for violation in sorted(violations, key=lambda violation: not violation.is_certain):
                by_policy.setdefault(violation.culprit, violation)
            self._answers[key] = (request, list(by_policy.values()))
        return self._answers[key][1]

    def _violation(self, bound: BoundPolicy, views: RequestViews) -> RuleViolation | None:
        raise NotImplementedError

    def _cache_key(self, request: AdmissionRequest) -> Hashable:
        """Identify a request. The pods of a template share a key, unless a policy reads what sets them apart."""
        common = (request.verb, request.subresource, request.sender, request.is_answered, id(request.document))
        if request.subresource == "eviction":
            return *common, request.key if self._reads_identity else request.key.namespace
        if not request.creates_pod:
            return *common, request.key, id(request.object), id(request.old_object)
        return *common, template_key(request, is_replica=bool(request.sender) and not self._reads_identity)


class MutatingPolicies(PolicyEvaluator):
    """Notices the policies that may change how pods are scheduled. Their mutations are not run."""

    types = (api.MutatingAdmissionPolicy, api.MutatingAdmissionPolicyBinding)

    def _violation(self, bound: BoundPolicy, views: RequestViews) -> RuleViolation | None:
        if not bound.may_cover(views) or not (bound.lacks_policy or policies.may_change_scheduling(bound.policy.spec)):
            return None
        view = bound.masked(views.alternatives[0])
        if not policies.may_mutate(bound.policy.spec, bound.binding.spec, view):
            return None
        # What it did to a running pod is learned from that pod, like the work of a webhook.
        witness = witness_of(self.state.inputs.cluster, views.request)
        if witness and is_admitted_under(
            witness[0].pod, replace(bound, policy=bound.binding) if bound.lacks_policy else bound
        ):
            return None
        message = f"MutatingAdmissionPolicy '{bound.policy.name}' may change how its pods are scheduled"
        return RuleViolation(
            "",
            f"{message}, and {bound.doubt}" if bound.doubt else message,
            rule="mutation-unknown",
            culprit=key_of(bound.policy),
            settings=(setting_of(key_of(bound.policy), "spec", "mutations"),),
            is_certain=False,
        )


def _failed_expression(bound: BoundPolicy, refusal: PolicyRefusal) -> str:
    match split_pointer(refusal.path):
        case ["spec", "validations", index] if refusal.is_certain:
            return " ".join(bound.policy.spec.validations[int(index)].expression.split())
    return ""


def _read_values(bound: BoundPolicy, refusal: PolicyRefusal, views: RequestViews) -> Iterator[str]:
    """Yield the plain values that a failed validation reads."""
    if not _failed_expression(bound, refusal):
        return
    view = views.alternatives[0]
    reads = bound.validation_reads[int(split_pointer(refusal.path)[-1])]
    container_count = len(spec.containers) if (spec := pod_spec_of(views.request.submitted)) else 0
    for path in reads.object_fields(container_count)[:_MAX_READ_FIELDS]:
        is_quotable = path[0] in ("metadata", "spec") and not _QUOTABLE_FIELDS.isdisjoint(path)
        value = value_at(view.document, pointer(*path))
        if is_quotable and view.hidden_fields.isdisjoint(path) and isinstance(value, str | int):
            yield f"{path[-1]}: {json.dumps(value)}"


def _weighs_user_and_object(bound: BoundPolicy) -> bool:
    return "object" in bound.reads.names and not bound.reads.names.isdisjoint(("authorizer", "userInfo"))


def _parameter_key(bound: BoundPolicy, namespace: str) -> tuple[str, str, str] | None:
    kind = bound.policy.spec.param_kind
    reference = bound.binding.spec.param_ref
    if kind is None or reference is None or not reference.name:
        return None
    return kind.kind, reference.namespace or namespace, reference.name


def _denial_settings(bound: BoundPolicy, refusal: PolicyRefusal, request: AdmissionRequest) -> Iterator[Setting]:
    """Yield the validation, the field that it reads, and what makes it apply."""
    yield replace(setting_of(key_of(bound.policy)), path=refusal.path)
    match split_pointer(refusal.path):
        case ["spec", "validations", index] if refusal.is_evident:
            container_count = len(spec.containers) if (spec := pod_spec_of(request.submitted)) else 0
            for path in bound.validation_reads[int(index)].object_fields(container_count)[:_MAX_READ_FIELDS]:
                yield Setting(path=pointer(*path)) if request.creates_pod else setting_of(request.key, *path)
            if bound.binding.name:
                yield setting_of(key_of(bound.binding), "spec", "matchResources")


class ValidatingPolicies(PolicyEvaluator):
    """Evaluates validations on the typed fields, and turns to other evidence for those that stay undecided."""

    types = (api.ValidatingAdmissionPolicy, api.ValidatingAdmissionPolicyBinding)

    def __init__(self, state: AdmissionState) -> None:
        super().__init__(state)
        self._cluster = state.inputs.cluster
        self._parameters = cache(partial(parameters_of, state))
        self._outcomes = [header.policy_outcomes for header in self._cluster.headers if header.is_reduced]

    def _violation(self, bound: BoundPolicy, views: RequestViews) -> RuleViolation | None:
        if overwrites_parameter(bound, views.request):
            text = "its new parameters are not simulated for later requests; pass them with -f"
            refusal: PolicyRefusal | None = PolicyRefusal(text, False, "/spec/paramKind")
        elif not bound.may_cover(views):
            return None
        elif bound.lacks_policy:
            is_matched = any(view.matches(bound.policy.spec, bound.binding.spec) for view in views.alternatives)
            denies = is_matched and "Deny" in bound.binding.spec.validation_actions
            refusal = PolicyRefusal(bound.doubt, False, "") if denies else None
        else:
            refusals = self.refusals(bound, views).values()
            refusal = max(refusals, key=lambda refusal: (refusal.is_certain, refusal.is_evident), default=None)
        if refusal is None:
            return None
        has_dry_run = views.request.creates_pod or views.request.document is not None
        title = f"ValidatingAdmissionPolicy '{bound.policy.name}'"
        reason = ": ".join(filter(None, (refusal.doubt, refusal.text)))
        denial = f"{title} with binding '{bound.binding.name}' denied request: {reason}"
        return RuleViolation(
            "",
            denial if refusal.is_certain else f"{title} may deny it, because {reason}",
            rule="admission-policy",
            culprit=key_of(bound.policy),
            settings=tuple(_denial_settings(bound, refusal, views.request)),
            expression=_failed_expression(bound, refusal),
            read_values=tuple(_read_values(bound, refusal, views)),
            parameters=_parameter_key(bound, views.request.key.namespace),
            is_certain=refusal.is_certain,
            needs_exemption=not refusal.is_evident and _weighs_user_and_object(bound),
            policy_message=reason if refusal.is_certain else "",
            next_step="" if refusal.is_certain else _ASK_SERVER if has_dry_run else _ASK_KUBECTL,
        )

    def refusals(self, bound: BoundPolicy, views: RequestViews) -> dict[int, PolicyRefusal]:
        """Return the validations that deny one of the forms of a request or may, by index."""
        results = [(view, self._decided(bound, views, view)) for view in views.alternatives]
        view, refusals = next((result for result in results if result[1]), results[0])
        if not any(refusal.is_evident for refusal in refusals.values()):
            return {index: replace(refusal, doubt=bound.doubt) for index, refusal in refusals.items()}
        mutators = list(self._mutators(views.request, view))
        is_split = not all(any(refusal.is_evident for refusal in others.values()) for _, others in results)
        doubted = {}
        for index, refusal in refusals.items():
            doubts = [results[-1][0].assumption] if is_split else []
            if refusal.is_evident and refusal.path != policies.NO_PARAMETERS.path:
                text = bound.validation_reads[index].text
                open_fields = (name for other, _ in results for name in other.open_fields)
                unsettled = [name for name in open_fields if re.search(rf"[.?'\"]{re.escape(name)}\b", text)]
                if (mutators or unsettled) and self._is_repaired(bound, views.request, index):
                    continue
                doubts += (f"defaults in {name}" for name in unsettled)
                doubts += (f"what {name} changes" for name in mutators)
            doubt = bound.doubt or refusal.doubt or (f"it depends on {doubts[0]}" if doubts else "")
            doubted[index] = replace(refusal, doubt=doubt)
        return doubted

    def evaluate(self, bound: BoundPolicy, views: RequestViews, view: PolicyRequest) -> dict[int, PolicyRefusal]:
        """Run the validations on the fields and parameters that are at hand."""
        if not view.matches(bound.policy.spec, bound.binding.spec):
            return {}
        if {"namespaceObject", "annotations"} <= bound.reads.names:
            view = replace(view, namespace_annotations=views.namespace_annotations)
        parameters = self._parameters(bound, view.target.namespace).objects
        masked = bound.masked(view)
        refusals = policies.refusals(bound.policy.spec, bound.binding.spec, masked, parameters)
        evident = {index: refusal for index, refusal in refusals.items() if refusal.is_evident}
        if evident != refusals and masked.hidden_fields != view.hidden_fields and views.full:
            return dict(sorted((self.evaluate(bound, views, views.full) | evident).items()))
        return refusals

    def _decided(self, bound: BoundPolicy, views: RequestViews, view: PolicyRequest) -> dict[int, PolicyRefusal]:
        refusals = self.evaluate(bound, views, view)
        if not (refusals and self._outcomes) or self._parameters(bound, view.target.namespace).is_changed:
            return refusals
        for index in [index for index, refusal in refusals.items() if not refusal.is_evident]:
            reads = bound.validation_reads[index]
            reads_unstored = view.stored_type is not None and reads.unstored_fields(view.stored_type)
            if reads_unstored and any(field.is_read_by(reads) for field in views.patched_fields):
                continue
            digests = outcome_digests(self.state.inputs, bound, index, view, views.request)
            stored = (table[digest] for digest in digests for table in self._outcomes if table and digest in table)
            outcome = next(stored, None)
            if outcome == PolicyOutcome.DENIED:
                refusals[index] = policies.denial_of(bound.policy.spec, index)
            elif outcome == PolicyOutcome.NO_PARAMETERS:
                refusals[index] = policies.NO_PARAMETERS
            elif outcome == PolicyOutcome.ALLOWED or self._is_witnessed(bound, views.request, view, index):
                del refusals[index]
        return refusals

    def _is_witnessed(self, bound: BoundPolicy, request: AdmissionRequest, view: PolicyRequest, index: int) -> bool:
        """Return whether a snapshot without outcomes has a pod that passed the validation with the same fields."""
        witness = witness_of(self._cluster, request) if None in self._outcomes else None
        if witness is None or not is_admitted_under(witness[0].pod, bound):
            return False
        reads = bound.validation_reads[index]
        (live_view,) = RequestViews(self.state, witness[0]).alternatives
        is_same = read_fields(reads, view, request) == read_fields(reads, live_view, request)
        is_unchanged = witness[1] and reads.names.isdisjoint(("labels", "annotations"))
        return live_view.matches(bound.policy.spec, bound.binding.spec) and (is_same or is_unchanged)

    def _is_repaired(self, bound: BoundPolicy, request: AdmissionRequest, index: int) -> bool:
        """Return whether a running pod passes a validation that its template fails, so that a mutation fixes it."""
        witness = witness_of(self._cluster, request)
        if witness is None or not witness[1]:
            return False
        live, sent = (
            RequestViews(self.state, pod_request)
            for pod_request in (witness[0], replace(request, object=request.submitted))
        )
        return (
            live.alternatives[0].matches(bound.policy.spec, bound.binding.spec)
            and index not in self.evaluate(bound, live, live.alternatives[0])
            and index in self.evaluate(bound, sent, sent.alternatives[0])
        )

    def _mutators(self, request: AdmissionRequest, view: PolicyRequest) -> Iterator[str]:
        """Yield whatever may change the object before the policies see it."""
        if request.verb is Verb.DELETE or request.subresource == "eviction":
            return
        if request.controller is not None and embedded_template_path(request.controller) is not None:
            yield "its operator"
        for obj in (
            *self.state.objects.all(MutatingWebhookConfiguration).values(),
            *self.state.inputs.release.objects,
        ):
            for hook in obj.webhooks if isinstance(obj, MutatingWebhookConfiguration) else ():
                if any(map(view.target.is_covered_by, hook.rules)) and view.is_selected_by(hook):
                    yield f"webhook {hook.name}"
        for bound in self._mutating:
            if policies.may_mutate(bound.policy.spec, bound.binding.spec, bound.masked(view)):
                yield f"MutatingAdmissionPolicy {bound.policy.name}"

    @cached_property
    def _mutating(self) -> list[BoundPolicy]:
        return bound_policies(self.state, *MutatingPolicies.types)
