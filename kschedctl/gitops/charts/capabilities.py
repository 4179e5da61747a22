"""The Kubernetes version and the APIs that a chart's templates see."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from msgspec import Struct

from kschedctl.gitops.charts.package import ChartFiles
from kschedctl.gitops.documents import get, objects_in, parse
from kschedctl.gitops.helm import stable_apis
from kschedctl.objects.kinds import kind_of
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.snapshots.snapshot import Header, recorded_served_kinds

_OTHER_STABLE_VERSIONS = (
    *("authentication.k8s.io/v1", "authorization.k8s.io/v1", "certificates.k8s.io/v1", "coordination.k8s.io/v1"),
    *("events.k8s.io/v1", "flowcontrol.apiserver.k8s.io/v1"),
)


class Capabilities(Struct, frozen=True):
    """What `.Capabilities` has in a cluster.

    Attributes:
        version: The API server's version, with any suffix such as `-eks-1234`.
        apis: Each served `GROUP/VERSION` and `GROUP/VERSION/KIND`.
        is_complete: Whether the input lists the APIs. If not, they are the stable ones and those of its objects.
    """

    version: str
    apis: tuple[str, ...]
    is_complete: bool

    @classmethod
    def of(cls, version: str, headers: Sequence[Header], objects: Sequence[TopLevel]) -> Capabilities:
        """Return the capabilities that an input shows."""
        if served := recorded_served_kinds(headers):
            kinds = (f"{api}/{kind}" for api, kinds in served.items() for kind in kinds or ())
            return cls(version, tuple(sorted({*served, *kinds})), is_complete=True)
        known = {*stable_apis(), *_kinds_in(objects)}
        return cls(
            version, _with_versions([*known, *(f"{api}/" for api in _OTHER_STABLE_VERSIONS)]), is_complete=False
        )

    def with_crds_of(self, crd_files: ChartFiles) -> Capabilities:
        """Add the chart's own `crds/`, which Helm 3 installs before it asks for the APIs."""
        texts = (content.decode(errors="replace") for content in crd_files.values())
        kinds = [
            f"{get(crd, 'spec.group')}/{get(version, 'name')}/{get(crd, 'spec.names.kind')}"
            for text in texts
            for crd in objects_in(parse(text))
            for version in get(crd, "spec.versions", [])
            if get(version, "served")
        ]
        return Capabilities(self.version, tuple(sorted({*self.apis, *_with_versions(kinds)})), self.is_complete)


def _kinds_in(objects: Sequence[TopLevel]) -> Iterator[str]:
    types = {(obj.api_version, obj.kind) for obj in objects if kind_of(obj.api_version, obj.kind)}
    owners = {(owner.api_version, owner.kind) for obj in objects for owner in obj.metadata.owner_references}
    # The reference to a built-in owner can outlast the version that it names.
    types.update(owner for owner in owners if "." in owner[0].partition("/")[0])
    return (f"{api_version}/{kind}" for api_version, kind in types if not api_version.startswith("kschedctl.dev/"))


def _with_versions(kinds: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted({api for kind in kinds for api in (kind.removesuffix("/"), kind.rpartition("/")[0])}))
