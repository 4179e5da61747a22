"""Tell whether applying a manifest would leave its live object as it is, as far as the input shows."""

from __future__ import annotations

from kschedctl.control_plane.workloads.merge.stored_object import needs_recreating, with_live_state
from kschedctl.control_plane.workloads.replica_sets import template_changed
from kschedctl.control_plane.workloads.same_settings import has_same_settings
from kschedctl.control_plane.workloads.workload import WORKLOAD_TYPES, pod_template, replica_count
from kschedctl.objects.apps import CronJob, Job
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod


def is_deployed_as(manifest: TopLevel, live: TopLevel | None) -> bool:
    """Return whether a live object is known to have the settings of a manifest."""
    if live is None or isinstance(manifest, Pod):
        return False
    if not (isinstance(manifest, WORKLOAD_TYPES) and isinstance(live, WORKLOAD_TYPES)):
        return has_same_settings(live, manifest)
    if _is_suspended(manifest) != _is_suspended(live):
        return False
    if replica_count(with_live_state(manifest, live)) != replica_count(live):
        return False
    if isinstance(manifest, Job):
        return not needs_recreating(manifest, live)
    return template_changed(pod_template(live), pod_template(manifest)) is False


def _is_suspended(workload: TopLevel) -> bool:
    return isinstance(workload, Job | CronJob) and bool(workload.spec.suspend)
