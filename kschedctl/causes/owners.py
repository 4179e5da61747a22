"""Trace the settings of a cause to the objects that own them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.refused_fields import WORKLOAD_FIELDS
from kschedctl.objects.json_patch import pointer
from kschedctl.objects.pod import Pod
from kschedctl.objects.report_object import NamedObject, Setting
from kschedctl.simulation.session import Session
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.manifest_set import ManifestSet
from kschedctl.workloads.pod_template import template_path

_COUNTERPARTS: Final = {
    "/spec/replicas": {
        "Job": "/spec/parallelism",
        "CronJob": "/spec/jobTemplate/spec/parallelism",
        "DaemonSet": "",
        "Pod": "",
    },
    "/spec/strategy": {"DaemonSet": "/spec/updateStrategy", "StatefulSet": "/spec/updateStrategy", "Pod": ""},
}
"""What other kinds have in place of a Deployment's field. Empty if they have nothing like it."""


class SettingOwners:
    """Traces settings in a simulated cluster, and in the `release` that was applied to it."""

    def __init__(self, session: Session, release: ManifestSet | None = None) -> None:
        self._session = session
        self._release = release

    def trace(self, settings: Iterable[Setting], workload: NamedObject, pod: Pod | None = None) -> list[Setting]:
        """Return the settings behind a blocked `pod` of a workload, each at its owner."""
        return list(filter(None, (in_workload(setting, workload) for setting in settings)))


def in_workload(setting: Setting, workload: NamedObject) -> Setting | None:
    """Name a field of the pod by its place in the workload. That of a custom resource is not known here."""
    if setting.object is not None:
        return setting
    if (counterpart := _COUNTERPARTS.get(setting.path, {}).get(workload.kind)) is not None:
        return replace(setting, object=workload, path=counterpart) if counterpart else None
    is_built_in = workload.kind == "Pod" or any(workload.kind == each.__name__ for each in WORKLOAD_TYPES)
    is_of_pod = not setting.path.startswith(WORKLOAD_FIELDS)
    prefix = pointer(*template_path(workload.kind)) if is_built_in and is_of_pod else ""
    return replace(setting, object=workload, path=prefix + setting.path if is_built_in else "")
