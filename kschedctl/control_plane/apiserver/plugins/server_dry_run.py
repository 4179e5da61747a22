"""The real API server as a plugin: what `--server-dry-run` learns about a new pod."""

from __future__ import annotations

from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_namespace
from kschedctl.control_plane.admission.dry_run import DryRunAnswer, DryRunOutcome, ObjectName
from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads.workload import key_of
from kschedctl.objects.core import Namespace
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.references import ObjectNames
from kschedctl.sources.operators.embedded_template import embedded_template_path

_RULES: Final = {
    DryRunOutcome.REJECTED: "dry-run-pod-rejected",
    DryRunOutcome.NO_NAMESPACE: "dry-run-skipped",
    DryRunOutcome.SKIPPED: "dry-run-skipped",
    DryRunOutcome.FAILED: "dry-run-failed",
}


class ServerDryRun(AdmissionPlugin):
    """Comes first, because the plugins that guess stand back once the server has answered."""

    name = "ServerDryRun"
    is_webhook = True
    reads_name = True

    @property
    def is_enabled(self) -> bool:
        """Whether the API server is asked."""
        return self.inputs.ask_server is not None or self.inputs.release.dry_run is not None

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """Attach the server's answer. That for a manifest's pod came with the release."""
        results = self.inputs.release.dry_run
        manifest = self.inputs.manifest_of(request.owners or [request.key])
        if results is not None and manifest is not None and isinstance(request.pod.spec, ManifestPodSpec):
            answer = results.pods.get(ObjectName(*key_of(manifest)))
            if answer is None or answer.outcome is not DryRunOutcome.REJECTED:
                return request
            return _with_answer(request, answer, is_exact=embedded_template_path(manifest) is None)
        if self.inputs.ask_server is None or request.is_answered:
            return request
        sent = request
        if request.sender == "DaemonSet" and request.controller and (old_pod := request.predecessor):
            added = {"affinity": old_pod.spec.affinity, "tolerations": old_pod.spec.tolerations}  # by its controller
            sent = request.with_spec(replace(request.pod.spec, **added))
        answer, dry_run = self.inputs.ask_server(sent, self._changed)
        request = replace(sent if dry_run else request, is_answered=answer.outcome.is_decisive, dry_run=dry_run)
        return _with_answer(request, answer, is_exact=request.controller is not None or not request.owners)

    @cached_property
    def _changed(self) -> list[ObjectName]:
        """The objects that admission reads, and that differ from those of the API server by now."""
        results = self.inputs.release.dry_run
        changed = list(results.changed if results else ())
        kinds = self.state.kinds
        before, after = (
            {
                key_of(obj): default_namespace(obj) if isinstance(obj, Namespace) else obj
                for kind in kinds
                for obj in store.all(kind).values()
            }
            for store in (self.inputs.original.objects, self.state.objects)
        )
        for key in before | after:
            if before.get(key) != after.get(key) and not (results and self.inputs.manifest_of([key])):
                names = _names_in(before.get(key)) ^ _names_in(after.get(key))
                hooks = getattr(before.get(key), "webhooks", ())
                changed += (
                    ObjectName(*key),
                    *sorted(names),
                    *(ObjectName("webhook", "", hook.name) for hook in hooks),
                )
        return changed


def _names_in(record: TopLevel | None) -> set[ObjectName]:
    if not isinstance(record, ObjectNames):
        return set()
    return {
        ObjectName(kind, record.namespace, name) for kind, _, name in (text.partition("/") for text in record.names)
    }


def _with_answer(request: AdmissionRequest, answer: DryRunAnswer, *, is_exact: bool) -> AdmissionRequest:
    """Record any answer but acceptance. An operator may send another pod than we did, which is not `is_exact`."""
    if answer.outcome is DryRunOutcome.ACCEPTED:
        return request
    is_certain = is_exact and answer.outcome is DryRunOutcome.REJECTED
    violation = RuleViolation("", answer.message, rule=_RULES[answer.outcome], is_certain=is_certain)
    return replace(request, violations=(*request.violations, violation))
