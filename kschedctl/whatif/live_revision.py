"""Let the objects of a cluster stand in for the base revision of a release."""

from __future__ import annotations

from collections.abc import Container, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey, workload_key
from kschedctl.control_plane.workloads.deployed import is_deployed_as
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.release import is_hook
from kschedctl.control_plane.workloads.workload import user_facing_key
from kschedctl.errors import Place
from kschedctl.objects.apps import CronJob
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.simulation.store import Store


def deployed_keys(release: ManifestSet, cluster: Store) -> set[WorkloadKey]:
    """Return the manifests that the cluster is known to run as they are."""
    changed = {user_facing_key(obj) for obj in release.objects if not _is_deployed(obj, cluster)}
    return set(map(user_facing_key, release.objects)) - changed


def live_revision(release: ManifestSet, deployed: Container[WorkloadKey], cluster: Store) -> ManifestSet:
    """Return the `deployed` workloads of a release. Applying them shows the problems that they have now.

    They are the live objects and not the manifests, so that no mistake in a manifest is on both sides.
    """
    workloads = [obj for obj in release.pods_and_workloads if workload_key(obj) in deployed]
    return _with_live_objects(ManifestSet(), workloads, cluster)


def with_live_cron_jobs(base: ManifestSet, release: ManifestSet, cluster: Store) -> ManifestSet:
    """Add the release's live CronJobs to its base. Applying one starts its next run, which comes in any case."""
    known = set(map(workload_key, base.objects))
    cron_jobs = [obj for obj in release.objects if isinstance(obj, CronJob) and workload_key(obj) not in known]
    return _with_live_objects(base, cron_jobs, cluster)


def _with_live_objects(base: ManifestSet, manifests: Sequence[TopLevel], cluster: Store) -> ManifestSet:
    objects = [live for manifest in manifests if (live := _live_object(manifest, cluster))]
    if base.raw_input is not None:  # its objects must match its documents
        return replace(base, restarted=(*base.restarted, *objects))
    places = (*base.source_locations, *(Place() for _ in objects))
    return replace(base, objects=(*base.objects, *objects), source_locations=places)


def _live_object(manifest: TopLevel, cluster: Store) -> TopLevel | None:
    namespace, name = object_key(manifest)
    return cluster.find(type(manifest), name, namespace)


def _is_deployed(manifest: TopLevel, cluster: Store) -> bool:
    return not is_hook(manifest) and is_deployed_as(manifest, _live_object(manifest, cluster))
