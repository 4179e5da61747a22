"""Check the ClusterTrustBundles and GMSACredentialSpecs of new pods, if an export has objects of those kinds."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.checks.references import CONFIG_MISSING
from kschedctl.diagnosis.findings.finding import Finding, Weight
from kschedctl.diagnosis.findings.registry import runs_on
from kschedctl.diagnosis.findings.requested_pods import requested_pods
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.diagnosis.findings.wording import title_of
from kschedctl.objects.manifest_spec import ManifestPodSpec

_BUNDLE: Final = "ClusterTrustBundle"
_CREDENTIAL_SPEC: Final = "GMSACredentialSpec"
_GROUPS: Final = {_BUNDLE: "certificates.k8s.io", _CREDENTIAL_SPEC: "windows.k8s.io"}


@runs_on(CreatedPods)
def missing_cluster_credentials(created: CreatedPods) -> Iterator[Finding]:
    """An export may have been filtered, so the result is only uncertain."""
    inputs = created.session.admission_inputs
    exported = {kind: list(inputs.cluster.exported.of_kind(group, kind)) for kind, group in _GROUPS.items()}
    if not any(exported.values()):
        return
    documents = [each.data for each in inputs.release.raw_input.documents] if inputs.release.raw_input else []
    for requested in created.cached(requested_pods):
        spec = requested.pod.spec
        if not (isinstance(spec, ManifestPodSpec) and requested.is_needed):
            continue
        for kind, path, value in _references(Field("", spec.written)["spec"]):
            known = (*exported[kind], *(each for each in documents if each["kind"] == kind))
            if exported[kind] and all(Field("", each).at(path).text != value for each in known):
                target = f"{kind} {value}" if path == "metadata.name" else f"a {kind} of the signer {value}"
                yield CONFIG_MISSING.finding(
                    f"{title_of(requested.workload)} needs {target}, which the export lacks",
                    [WorkloadKey(kind, "", value)],
                    weight=Weight.UNKNOWN,
                    place=inputs.release.locate_field(requested.workload),
                    next_step=f"Correct the name, or create that {kind} before the pods",
                    commands=[f"kubectl get {kind.lower()}s"],
                )


def _references(spec: Field) -> Iterator[tuple[str, str, str]]:
    """Yield the kind of each required object, the field that identifies it, and its value."""
    for source in spec.each("volumes[].projected.sources[].clusterTrustBundle"):
        for name, path in (("name", "metadata.name"), ("signerName", "spec.signerName")):
            if source[name].text and not source["optional"].is_true:
                yield _BUNDLE, path, source[name].text
    for owner in (spec, *spec["containers"].items, *spec["initContainers"].items):
        options = owner.at("securityContext.windowsOptions")
        if options["gmsaCredentialSpecName"].text:
            yield _CREDENTIAL_SPEC, "metadata.name", options["gmsaCredentialSpecName"].text
