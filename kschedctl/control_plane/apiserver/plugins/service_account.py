"""ServiceAccount: a pod's account must exist. The token volume that it adds needs no resources."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.apiserver.object_names import find_missing
from kschedctl.control_plane.apiserver.plugin import AdmissionPhase, AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.references import ObjectNames
from kschedctl.objects.reporting.report_object import Setting

_INHERITED: Final = "the live serviceAccountName stays if a manifest only omits it, so set it to default"


class ServiceAccountAdmission(AdmissionPlugin):
    """Looks the account up in the cluster and in the release."""

    name = "ServiceAccount"
    reads = (ObjectNames,)
    phase = AdmissionPhase.MUTATING

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        spec = request.pod.spec
        field = "serviceAccountName"
        name = spec.service_account_name
        is_inherited = False
        if isinstance(spec, ManifestPodSpec):
            written = Field("", spec.written)["spec"]
            is_inherited = bool(name) and not written[field].text
            if not name:
                field = "serviceAccount"
                name = written[field].text
        if request.is_answered or not name:
            return
        if missing := find_missing(self.state, request, f"ServiceAccount/{name}"):
            key = WorkloadKey("ServiceAccount", request.key.namespace, name)
            yield RuleViolation(
                "",
                missing.text.replace("{}", key.in_words),
                rule="service-account-missing",
                culprit=key,
                settings=(Setting(path=f"/spec/{field}"),),
                is_certain=missing.is_certain,
                is_absent=missing.is_absent,
                origin=_INHERITED if is_inherited else "",
                next_step=missing.next_step(key, request.workload),
            )
