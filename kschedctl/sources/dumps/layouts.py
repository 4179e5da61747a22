"""Directory layouts of the tools that dump a cluster: how to recognize each, and which files hold objects."""

from __future__ import annotations

import re
from collections.abc import Collection
from typing import Final

from msgspec import Struct

from kschedctl.objects.kinds import CUSTOM_RESOURCE_DEFINITIONS, EVENTS, KINDS, LEASES, NAMED_KINDS, Kind

_KINDS_BY_RESOURCE: Final = {
    name: kind
    for kind in (EVENTS, LEASES, CUSTOM_RESOURCE_DEFINITIONS, *NAMED_KINDS, *reversed(KINDS))
    for name in (kind.plural, kind.resource)
}
_BUNDLE_NAMES: Final = {
    "pvs": "persistentvolumes",
    "pvcs": "persistentvolumeclaims",
    "resourcequota": "resourcequotas",
    "storage": "storageclasses",
}


class DumpLayout(Struct, frozen=True):
    """One tool's layout. Patterns match POSIX paths relative to the root of the dump.

    Attributes:
        name: What messages call it.
        markers: A directory has this layout if each of these matches one of its files.
        objects: Files that hold objects. The group `resource` or `custom`, if any, names their kind.
        pod_list: The file that lists one namespace's pods; its only group is the namespace.
        limitation: Why a dump of this tool never counts as the whole cluster.
    """

    name: str
    markers: tuple[str, ...]
    objects: str
    pod_list: str = ""
    limitation: str = ""

    def holds_objects(self, path: str) -> bool:
        """Return whether a file may hold objects that affect scheduling."""
        path_match = re.fullmatch(self.objects, path)
        return path_match is not None and (not path_match.lastgroup or self.kind_of(path) is not None)

    def kind_of(self, path: str) -> Kind | None:
        """Return the kind that a file's path names, if it affects scheduling."""
        path_match = re.fullmatch(self.objects, path)
        if path_match is None or path_match.lastgroup is None:
            return None
        if path_match.lastgroup == "custom":
            return _KINDS_BY_RESOURCE.get(path_match["custom"])
        resource = path_match["resource"].removesuffix("-errors").replace("-", "")
        return _KINDS_BY_RESOURCE.get(_BUNDLE_NAMES.get(resource, resource))


MUST_GATHER: Final = DumpLayout(
    "must-gather",
    markers=(r"(?:cluster-scoped-resources/core/nodes(?:/[^/]+)?|namespaces/[^/]+/core/pods)\.yaml",),
    objects=(
        r"namespaces/[^/]+/(?:pods/[^/]+/)?[^/]+\.yaml"
        r"|(?:cluster-scoped-resources|namespaces/[^/]+)/[^/]+/(?P<resource>[^/]+)(?:/[^/]+)?\.yaml"
    ),
    limitation="must-gather collects only selected namespaces",
)
SUPPORT_BUNDLE: Final = DumpLayout(
    "support bundle",
    markers=(r"cluster-resources/(?:nodes|pods/[^/]+)\.json",),
    objects=(
        r"cluster-resources/custom-resources/(?P<custom>[^/]+)(?:/[^/]+)?\.(?:json|yaml)"
        r"|cluster-resources/(?P<resource>[^/]+)(?:/[^/]+)?\.json"
    ),
    pod_list=r"cluster-resources/pods/([^/]+)\.json",
)
_VELERO_ITEM: Final = r"(?:[^/]+-preferredversion/)?(?:cluster|namespaces/[^/]+)/[^/]+\.json"
VELERO: Final = DumpLayout(
    "Velero backup",
    markers=(rf"resources/(?:nodes|pods|namespaces)/{_VELERO_ITEM}",),
    objects=rf"resources/(?P<resource>[^/.]+)(?:\.[^/]+)?/{_VELERO_ITEM}",
    limitation="a Velero backup holds only the namespaces and labels that it selected",
)
CLUSTER_INFO: Final = DumpLayout(
    "cluster-info dump",
    markers=(r"nodes\.(?:json|yaml)", r"(?:kube-system/pods|[^/]+/replication-controllers)\.(?:json|yaml)"),
    objects=r"[^/]+/(?P<resource>events)\.(?:json|yaml)|.+",
    pod_list=r"([^/]+)/pods\.(?:json|yaml)",
)
LAYOUTS: Final = (MUST_GATHER, SUPPORT_BUNDLE, VELERO, CLUSTER_INFO)


def find_dumps(paths: Collection[str]) -> dict[str, DumpLayout]:
    """Return the layout of each dump among some files, by its root (empty, or ending in a slash)."""
    layout_by_root: dict[str, DumpLayout] = {}
    for layout in LAYOUTS:
        roots_per_marker = [_roots(marker_pattern, paths) for marker_pattern in layout.markers]
        for dump_root in sorted(set.intersection(*roots_per_marker)):
            if layout is not CLUSTER_INFO or not dump_root.startswith(tuple(layout_by_root)):
                layout_by_root.setdefault(dump_root, layout)
    return layout_by_root


def _roots(marker_pattern: str, paths: Collection[str]) -> set[str]:
    pattern = re.compile(rf"(.*/|){marker_pattern}")
    return {path_match[1] for path_match in map(pattern.fullmatch, paths) if path_match}
