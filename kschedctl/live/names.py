"""List the names of objects such as ServiceAccounts and ConfigMaps, as the tables that `kubectl get` prints.

A list of metadata would transfer annotations, in which `kubectl apply` keeps a copy of the data. So only the
objects with Helm's label come with theirs, which name the release. Table rows without metadata do not name their
namespace, so each namespace takes its own requests.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import partial
from typing import NamedTuple

from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.errors import ClusterError
from kschedctl.live.connection import Connection
from kschedctl.live.decoders import DECODE_ERRORS, TABLE_DECODER, TableRow
from kschedctl.live.errors import decode_status
from kschedctl.live.listing import Listing
from kschedctl.live.parallel import run_all
from kschedctl.live.retry import RetryingReader
from kschedctl.objects.core import Namespace
from kschedctl.objects.kinds import NAMED_KINDS, Kind
from kschedctl.objects.meta import ToolFields, TopLevel
from kschedctl.objects.pod import Pod, PodTemplateSpec
from kschedctl.objects.references import AUTOMATIC_NAMES, IN_EVERY_NAMESPACE, HelmOwner, ObjectNames, object_names
from kschedctl.products.deploy_tools import CHART_LABEL
from kschedctl.sources.snapshots import missing_kinds
from kschedctl.sources.snapshots.snapshot import MissingKind

MAX_NAMESPACES = 250
MAX_NAMES = 5_000
"""Beyond these limits, a namespace counts as not listed."""
_HELM_QUERY = {"labelSelector": "=".join(CHART_LABEL), "includeObject": "Metadata"}
_SAMPLE_NAMESPACES = frozenset({"default", "kube-node-lease", "kube-public", "kube-system"})
"""What these have in common shows what a new namespace gets."""


class NameScope(NamedTuple):
    """The names that a question can depend on.

    Attributes:
        namespaces: Those in which it may need any name.
        is_cluster_wide: Whether it also needs what the live workloads of other namespaces refer to.
        has_manifests: Whether it may create a namespace, or collide with an object that Helm does not manage.
    """

    namespaces: frozenset[str]
    is_cluster_wide: bool = False
    has_manifests: bool = False


class _Request(NamedTuple):
    namespace: str
    kinds: Sequence[Kind]
    with_helm_labels: bool


def names_of_kind(connection: Connection, kind: Kind, namespace: str | None, timeout: float) -> list[str]:
    """Return names from a single request, or none if it is refused. The namespace defaults to the context's."""
    scope = f"/namespaces/{namespace or connection.namespace or 'default'}" if kind.namespaced else ""
    path = f"/{'apis' if kind.group else 'api'}/{kind.api_versions[0]}{scope}/{kind.plural}"
    response = connection.get(path, {"includeObject": "None", "limit": str(MAX_NAMES)}, timeout)
    rows = TABLE_DECODER.decode(response.body).rows if response.status == 200 else None
    return [str(row.cells[0]) for row in rows or ()]


def list_names(
    reader: RetryingReader, objects: Sequence[TopLevel], scope: NameScope | None, own_namespace: str, workers: int
) -> tuple[Listing, list[MissingKind]]:
    """Return a record for each namespace in scope, and the kinds that could not be listed in all of them."""
    requests = _requests(objects, scope, own_namespace)
    lister = _NameLister(reader)
    jobs = [partial(lister.record, request) for request in requests[:MAX_NAMESPACES]]
    # The first goes alone, so that a role without these permissions is refused only once.
    records = [job() for job in jobs[:1]] + run_all(jobs[1:], workers, reader.stop)
    truncated = lister.truncated.union(*(request.kinds for request in requests[MAX_NAMESPACES:]))
    limits = f"the limits are {MAX_NAMESPACES} namespaces and {MAX_NAMES:,} names in each"
    gaps = {kind: missing_kinds.too_many(kind, limits) for kind in truncated} | lister.failures
    listing = Listing([record for record in sorted(records, key=lambda record: record.namespace) if record.names])
    return listing, [gaps[kind] for kind in NAMED_KINDS if kind in gaps]


def _requests(objects: Sequence[TopLevel], scope: NameScope | None, own_namespace: str) -> list[_Request]:
    """Return what to list: the namespaces of the question first, and then the others by their number of pods."""
    counts = Counter(obj.namespace for obj in objects if type(obj) is Pod)
    counts.update(obj.name for obj in objects if type(obj) is Namespace)
    if own_namespace:  # the only one that could be read, which may have no pod yet
        counts[own_namespace] += 1
    namespaces = sorted(counts, key=lambda name: (-counts[name], name))
    if scope is None:
        return [_Request(namespace, NAMED_KINDS, True) for namespace in namespaces]
    requested_namespaces = scope.namespaces
    if scope.has_manifests and not requested_namespaces <= counts.keys():
        requested_namespaces |= _SAMPLE_NAMESPACES
    requests = [
        _Request(name, NAMED_KINDS, scope.has_manifests) for name in namespaces if name in requested_namespaces
    ]
    referenced = set(_referenced_kinds(objects)) if scope.is_cluster_wide else set()
    for namespace in (name for name in namespaces if name not in requested_namespaces):
        kinds = [kind for kind in NAMED_KINDS if (namespace, kind.kind) in referenced]
        requests.append(_Request(namespace, kinds, False))
    return [request for request in requests if request.kinds]


def _referenced_kinds(objects: Sequence[TopLevel]) -> Iterator[tuple[str, str]]:
    """Yield the namespace and kind of each object that a pod or template needs, unless every namespace has it."""
    for obj in (obj for obj in objects if isinstance(obj, (Pod, *WORKLOAD_TYPES))):
        template = PodTemplateSpec(spec=obj.spec) if isinstance(obj, Pod) else pod_template(obj)
        account = f"ServiceAccount/{template.spec.service_account_name or 'default'}"
        for reference in {account, *template.kschedctl_references} - AUTOMATIC_NAMES:
            yield obj.namespace, reference.partition("/")[0]


class _NameLister:
    """Lists namespaces from any thread. The first failure ends a kind."""

    def __init__(self, reader: RetryingReader) -> None:
        self._reader = reader
        self.failures: dict[Kind, MissingKind] = {}
        self.truncated: set[Kind] = set()

    def record(self, request: _Request) -> ObjectNames:
        names: dict[str, bool | None] = {}
        owners: dict[str, HelmOwner] = {}
        foreign_keys: dict[str, ToolFields] = {}
        for kind in request.kinds:
            listed = {} if kind in self.failures else self._names(kind, request.namespace)
            needs_labels = request.with_helm_labels and listed.keys() - AUTOMATIC_NAMES
            labeled = self._names(kind, request.namespace, **_HELM_QUERY) if needs_labels else {}
            owners |= {name: owner for name, row in labeled.items() if row and (owner := row.helm_owner)}
            foreign_keys |= {name: keys for name, row in labeled.items() if row and (keys := row.foreign_keys)}
            names |= {name: name in labeled if labeled else None for name in listed}
        return object_names(request.namespace, names, owners, foreign_keys)

    def _names(self, kind: Kind, namespace: str, **selector: str) -> dict[str, TableRow | None]:
        path = f"/api/v1/namespaces/{namespace}/{kind.plural}"
        query = {"includeObject": "None", "limit": str(MAX_NAMES), **selector}
        try:
            response = self._reader.get(path, query, optional=True)
            if response.status == 200:
                table = TABLE_DECODER.decode(response.body)
                if not table.metadata.continue_:
                    return {IN_EVERY_NAMESPACE[kind.kind]: None} | {  # the first marks it as whole
                        f"{kind.kind}/{row.cells[0]}": row for row in table.rows or ()
                    }
                self.truncated.add(kind)
            elif response.status != 404:
                describe = missing_kinds.forbidden if response.status == 403 else missing_kinds.unavailable
                self.failures[kind] = describe(kind, decode_status(response.body).message)
        except (ClusterError, IndexError, *DECODE_ERRORS) as error:  # the cluster is usable without names
            self.failures[kind] = missing_kinds.unavailable(kind, str(error))
        return {}
