"""Notice workloads in which a deploy tool keeps live values, which the repository does not show."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final

from kschedctl.gitops.checkout import RenderedApplication
from kschedctl.gitops.documents import Document, Object, get, objects_in, short_name

_HARMLESS_PATHS: Final = ("/metadata", "/status", "/spec/template/metadata/annotations", "/spec/volumeClaimTemplates")


def doubt_ignored_fields(
    application: RenderedApplication,
    documents: list[Document],
    setting: str,
    paths: Iterable[str],
    is_target: Callable[[Object], bool],
) -> None:
    """Make the changes to a workload uncertain if one of these JSON pointers may decide its pods."""
    relevant_paths = [path for path in paths if not path.startswith(_HARMLESS_PATHS)]
    autoscaled_names = {get(obj, "spec.scaleTargetRef.name") for obj in objects_in(documents)}
    for obj in objects_in(documents):
        if not (get(obj, "spec.template.spec.containers") or get(obj, "spec.jobTemplate")) or not is_target(obj):
            continue
        # In both cases, the gate already takes the count from the cluster.
        has_live_count = "replicas" not in obj["spec"] or get(obj, "metadata.name") in autoscaled_names
        for path in relevant_paths:
            if path != "/spec/replicas" or not has_live_count:
                application.doubts[f"{setting} keeps the live {path} of {short_name(obj)}"] = obj
