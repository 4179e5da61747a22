"""Read a cluster as if the list of one kind had been throttled."""

from contextlib import contextmanager

import pytest
from msgspec.structs import replace

from kschedctl import Cluster
from kschedctl.objects.kinds import AUTOSCALER_CONFIG_MAPS, EVENTS, KINDS, LEASES, NAMED_KINDS
from kschedctl.objects.references import ObjectNames
from kschedctl.sources.snapshots import missing_kinds
from kschedctl.sources.snapshots.snapshot import Header

OPTIONAL_KINDS = [
    *(kind for kind in KINDS if kind.kind not in ("Node", "Pod")),
    AUTOSCALER_CONFIG_MAPS,
    EVENTS,
    LEASES,
    *NAMED_KINDS,
]
"""A live read goes on without any of these."""


def _without(kind, objects):
    for obj in objects:
        if type(obj) is not kind.type:
            yield obj
        elif kind.type is ObjectNames:
            names = tuple(name for name in obj.names if not name.startswith(f"{kind.kind}/"))
            managed = {name: flag for name, flag in obj.managed_by_helm.items() if name in names}
            yield replace(obj, names=names, managed_by_helm=managed)


@contextmanager
def failing_lists(*kinds):
    """Drop some kinds from every cluster that is loaded, and yield the set of types that those clusters had."""
    build_cluster = Cluster.of
    loaded_types = set()

    def build_partial_cluster(loaded, *args, **kwargs):
        loaded_types.update(map(type, loaded.objects))
        for kind in kinds:
            headers = (*loaded.other_headers, Header(missing=(missing_kinds.unavailable(kind, "429"),)))
            loaded = replace(loaded, objects=list(_without(kind, loaded.objects)), other_headers=headers)
        return build_cluster(loaded, *args, **kwargs)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Cluster, "of", build_partial_cluster)
        yield loaded_types
