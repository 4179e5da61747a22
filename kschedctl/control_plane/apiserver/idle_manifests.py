"""Tell the manifests that a deploy tool sends from those that it leaves out, such as the hooks of a test."""

from __future__ import annotations

from kschedctl.control_plane.apiserver.earlier_versions import Document
from kschedctl.control_plane.apiserver.state import AdmissionInputs
from kschedctl.control_plane.workloads.manifest_set import record_of
from kschedctl.control_plane.workloads.release import Release
from kschedctl.errors import Place
from kschedctl.sources.parsing.provenance import SkippedObject


def is_idle(document: Document, inputs: AdmissionInputs) -> bool:
    """Return whether a manifest without pods takes no part in this install or upgrade."""
    record = record_of(SkippedObject("", str(document.get("kind")), Place(), document))
    if Release([record], ()).resources:
        return False
    return any(each is record for each in Release([*inputs.release.objects, record], inputs.cluster.objects).skipped)
