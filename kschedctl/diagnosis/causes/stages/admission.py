"""The causes for pods and other objects that the API server rejects, with one class for each kind of rule.

A class supplies advice in words (`hint`), and may supply fixes to test by simulation (`candidates`). For example,
`MissingReference` explains that a pod's ServiceAccount does not exist, and offers to create it.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final, Self

from msgspec.structs import replace

from kschedctl.control_plane.admission.pod_security_standards import ENFORCE_LABEL
from kschedctl.control_plane.admission.refusal_wording import priority_quota, refusal_wording
from kschedctl.control_plane.admission.rejection import RequiredValues
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.base import BlockedWorkload, named
from kschedctl.diagnosis.causes.stages.base import SettledState, StageCause
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.edits import PodPatch
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.suspect import value_text
from kschedctl.objects.core import LimitRange
from kschedctl.objects.patches.json_patch import add_op, pointer, split_pointer, to_document, value_at
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.objects.reporting.wording import Wording
from kschedctl.objects.text.phrases import format_names
from kschedctl.whatif.changes.object_changes import AddObject
from kschedctl.whatif.template_proposals import template_proposals

_FIELD_BY_MISSING_KIND: Final = {
    "ServiceAccount": "serviceAccountName",
    "PriorityClass": "priorityClassName",
    "RuntimeClass": "runtimeClassName",
}
_HOST_NAMESPACES: Final = ("/spec/hostNetwork", "/spec/hostPID", "/spec/hostIPC")


class AdmissionDenied(StageCause, frozen=True, kw_only=True):
    """An admission plugin refuses a request."""

    usual_hint = "Change the object as the message asks, or change the rule that it names"

    def own_words(self) -> Wording:
        """Restate the API server's message as a reason, evidence and advice."""
        return refusal_wording(self.reason.text, self.workload.namespace)

    def hint(self) -> str:
        """Return the most specific advice. An injected container can be changed only through its injector."""
        if container := self._injected_container:
            return f"Change {container} in its injector's settings, since the template cannot set its fields"
        return self.reason.next_step or self.words.advice or self._rule_hint()

    def _rule_hint(self) -> str:
        """Return the fallback advice for this kind of rule. A subclass may name the objects involved."""
        return self.usual_hint

    @property
    def _injected_container(self) -> str:
        """The name of the container at fault if a webhook has injected that container, and otherwise ""."""
        blocker = self.reason.blocker
        return blocker.name if blocker and blocker.kind == "Container" else ""

    def candidates(self) -> Iterator[CandidateStep]:
        """Yield a fix that sets the pod's fields to the values that the rule demands, if those values are known."""
        if values := self.reason.required_values:
            fields = format_names([f"{split_pointer(path)[-1]}: {value_text(value)}" for path, value in values])
            note = "check that the value is right for these pods"
            yield CandidateStep(FixKind.SETTING, f"Set {fields}", (_pod_patch(values),), consequence=note)


class InvalidPod(AdmissionDenied, frozen=True, kw_only=True):
    """A pod is invalid, possibly only with what admission adds to it."""

    usual_hint = "Update the template to satisfy the current LimitRanges and PriorityClasses, or change those first"


class RecordedRefusal(AdmissionDenied, frozen=True, kw_only=True):
    """A controller has recorded a refusal by a rule that is not simulated."""

    usual_hint = ""


class QuotaRequired(AdmissionDenied, frozen=True, kw_only=True):
    """The cluster admits a PriorityClass only under a ResourceQuota."""

    usual_hint = (
        "No quota is exceeded, but this cluster admits that PriorityClass only under one. Create a ResourceQuota in "
        "the namespace whose scopeSelector selects it, or use another PriorityClass"
    )
    field: str = "spec.priorityClassName"

    def candidates(self) -> Iterator[CandidateStep]:
        """Create the ResourceQuota, if the rejection names the PriorityClass."""
        for class_name in filter(None, (setting.value for setting in self.reason.settings[:1])):
            manifest = priority_quota(class_name)
            manifest["metadata"]["namespace"] = self.workload.namespace
            yield CandidateStep(
                FixKind.QUOTA,
                f"Create a ResourceQuota for PriorityClass {class_name} in namespace {self.workload.namespace}",
                explicit_changes=(AddObject(manifest),),
                consequence="Any pod there can then use that class. Otherwise, use another PriorityClass.",
            )


class OutsideLimitRange(AdmissionDenied, frozen=True, kw_only=True):
    """A request or limit conflicts with the bounds or defaults of a LimitRange."""

    rule_kind = "LimitRange"
    is_lasting = True
    field: str = "spec.limits"
    bound: str = ""
    """The minimum or maximum that the pod breaks, if that is the conflict."""

    def in_cluster(self, entry: BlockedWorkload, cluster: SettledState) -> Self:
        """Also look up the `bound`."""
        cause = super().in_cluster(entry, cluster)
        objects = cluster.session.cluster.objects
        for setting in self.reason.settings:
            if setting.object is None or {"min", "max"}.isdisjoint(split_pointer(setting.path)):
                continue
            if limit_range := objects.find(LimitRange, setting.object.name, self.workload.namespace):
                return replace(cause, bound=str(value_at(to_document(limit_range), setting.path) or ""))
        return cause

    def proposals(self, workload: WorkloadKey) -> Sequence[Proposal]:
        """Test the advice with the value at the bound, if just one field of the pod breaks it."""
        paths = {setting.path for setting in self.reason.settings if setting.object is None}
        if not self.bound or len(paths) != 1:
            return ()
        field = split_pointer(paths.pop())
        proposals = template_proposals(workload, f"Set {field[-1]} to {self.bound}", "", add_op(self.bound, *field))
        return [replace(proposal, is_test_only=True) for proposal in proposals if "resources" in field[:-2]]

    def _rule_hint(self) -> str:
        if (blocker := self.reason.blocker) is None or blocker.kind != self.rule_kind:
            return "Bring the template's requests and limits within the namespace's LimitRange, or widen it"
        return (
            f"Set explicit requests and limits in the template that LimitRange {blocker.name} allows, with each limit "
            "at least its request, or change that field of the LimitRange"
        )


class MissingReference(AdmissionDenied, frozen=True, kw_only=True):
    """The pods name an object that does not exist."""

    is_lasting = True

    def own_words(self) -> Wording:
        """See `StageCause.own_words`."""
        missing = self.reason.blocker
        return Wording(f"it uses {missing.in_words}, which does not exist") if missing else super().own_words()

    def _rule_hint(self) -> str:
        kind = self.reason.blocker.kind if self.reason.blocker else "object"
        return f"Create that {kind}, or correct {_FIELD_BY_MISSING_KIND.get(kind, 'its name')} in the template"

    def own_settings(self) -> Iterator[Setting]:
        """Yield the reference, and then the missing object."""
        yield from self.reason.settings
        if missing := self.reason.blocker:
            if not self.reason.settings and missing.kind in _FIELD_BY_MISSING_KIND:
                yield Setting(path=pointer("spec", _FIELD_BY_MISSING_KIND[missing.kind]))
            yield Setting(object=named(missing), path="", value="")

    def candidates(self) -> Iterator[CandidateStep]:
        """Create a ServiceAccount. Any other kind needs values that only its owner knows."""
        if (missing := self.reason.blocker) and missing.kind == "ServiceAccount":
            metadata = {"name": missing.name, "namespace": missing.namespace}
            addition = AddObject({"apiVersion": "v1", "kind": missing.kind, "metadata": metadata})
            text = f"Create ServiceAccount {missing.namespace}/{missing.name}"
            yield CandidateStep(FixKind.NEW_SERVICE_ACCOUNT, text, explicit_changes=(addition,))


class PodSecurityViolated(AdmissionDenied, frozen=True, kw_only=True):
    """The pods do not meet the level that their namespace enforces."""

    usual_hint = (
        "Set the fields that the message names. If the pods need those privileges, ask for a namespace whose "
        f"{ENFORCE_LABEL} label allows them"
    )
    hint_names_candidates = True
    is_lasting = True

    def candidates(self) -> Iterator[CandidateStep]:
        """Add the fields that the restricted level demands, or give up the host's namespaces."""
        paths = [setting.path for setting in self.reason.settings if setting.path in _HOST_NAMESPACES]
        # A DaemonSet usually exists for its host access. If the first setting at fault is the Namespace's label, the
        # pods have run with that access before. No step should remove the access from either.
        if paths and self.workload.kind != "DaemonSet" and self.reason.settings[0].object is None:
            yield _removal_step(paths, f"Otherwise, ask the namespace's owner for {ENFORCE_LABEL}=privileged.")
        if values := self.reason.required_values:
            text = "Set the securityContext that the restricted level requires"
            yield CandidateStep(FixKind.SECURITY_CONTEXT, text, (_pod_patch(values),))


class PolicyDenied(AdmissionDenied, frozen=True, kw_only=True):
    """A ValidatingAdmissionPolicy denies a request. An expression does not say which value is right."""

    rule_kind = "ValidatingAdmissionPolicy"
    is_lasting = True
    usual_hint = "Change the template to meet the policy, or ask the policy's owner for an exemption"
    field: str = "spec.validations"


class WebhookUnavailable(AdmissionDenied, frozen=True, kw_only=True):
    """The API server cannot call a webhook that must not be skipped."""

    usual_hint = "Restore the Service and pods behind that webhook. The controller then retries by itself"


class PlatformRefuses(StageCause, frozen=True, kw_only=True):
    """The pods use something that their serverless platform lacks."""

    is_typed_by_code = True

    def candidates(self) -> Iterator[CandidateStep]:
        """Remove the fields that the platform refuses."""
        if paths := [setting.path for setting in self.reason.settings]:
            yield _removal_step(paths, "Otherwise, run them on ordinary nodes.")


def _removal_step(paths: Sequence[str], otherwise: str) -> CandidateStep:
    """Return a last-resort fix that removes fields of the pod. `otherwise` says what to do if the pod needs them."""
    names = format_names(list(dict.fromkeys(split_pointer(path)[-1] for path in paths)))
    patch = PodPatch(tuple({"op": "remove", "path": path} for path in paths))
    text = f"If the pods can do without, remove {names}"
    return CandidateStep(FixKind.SETTING, text, (patch,), consequence=otherwise, is_last_resort=True)


def _pod_patch(values: RequiredValues) -> PodPatch:
    return PodPatch(tuple({"op": "add", "path": path, "value": value} for path, value in values))
