"""List the names of objects such as ServiceAccounts and ConfigMaps, as the tables that `kubectl get` prints.

A list of metadata would transfer annotations, in which `kubectl apply` keeps a copy of the data. Table rows without
metadata do not name their namespace, so each namespace takes its own requests.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from kschedctl.errors import ClusterError
from kschedctl.live.connection import Connection
from kschedctl.live.decoders import DECODE_ERRORS, TABLE_DECODER
from kschedctl.live.errors import decode_status
from kschedctl.live.listing import Listing
from kschedctl.live.parallel import run_all
from kschedctl.live.retry import RetryingReader
from kschedctl.objects.kinds import NAMED_KINDS, Kind
from kschedctl.objects.references import AUTOMATIC_NAMES, IN_EVERY_NAMESPACE, object_names
from kschedctl.products.deploy_tools import CHART_LABEL
from kschedctl.sources import missing_kinds
from kschedctl.sources.snapshot import MissingKind

MAX_NAMESPACES = 250
MAX_NAMES = 5_000
"""Beyond these limits, a namespace counts as not listed."""
_HELM_SELECTOR = "=".join(CHART_LABEL)


def names_of_kind(connection: Connection, kind: Kind, namespace: str | None, timeout: float) -> list[str]:
    """Return names from a single request, or none if it is refused. The namespace defaults to the context's."""
    scope = f"/namespaces/{namespace or connection.namespace or 'default'}" if kind.namespaced else ""
    path = f"/{'apis' if kind.group else 'api'}/{kind.api_versions[0]}{scope}/{kind.plural}"
    response = connection.get(path, {"includeObject": "None", "limit": str(MAX_NAMES)}, timeout)
    rows = TABLE_DECODER.decode(response.body).rows if response.status == 200 else None
    return [str(row.cells[0]) for row in rows or ()]


def list_names(reader: RetryingReader, namespaces: Sequence[str], workers: int) -> tuple[Listing, list[MissingKind]]:
    """Return a record for each namespace, and the kinds that could not be listed. The first failure ends a kind."""
    namespaces, failures = namespaces[:MAX_NAMESPACES], dict[Kind, MissingKind]()

    def names_of(kind: Kind, namespace: str, **query: str) -> list[str]:
        path = f"/api/v1/namespaces/{namespace}/{kind.plural}"
        try:
            response = reader.get(path, {"includeObject": "None", "limit": str(MAX_NAMES), **query}, optional=True)
            if response.status == 200:
                table = TABLE_DECODER.decode(response.body)
                names = [f"{kind.kind}/{row.cells[0]}" for row in table.rows or ()]
                return [] if table.metadata.continue_ else [*names, IN_EVERY_NAMESPACE[kind.kind]]  # marks it as whole
            if response.status != 404:
                record = missing_kinds.forbidden if response.status == 403 else missing_kinds.unavailable
                failures[kind] = record(kind, decode_status(response.body).message)
        except (ClusterError, IndexError, *DECODE_ERRORS) as error:  # the cluster is usable without names
            failures[kind] = missing_kinds.unavailable(kind, str(error))
        return []

    def names_in(namespace: str) -> dict[str, bool | None]:
        names: dict[str, bool | None] = {}
        for kind in NAMED_KINDS:
            listed = set(() if kind in failures else names_of(kind, namespace))
            labeled = set(names_of(kind, namespace, labelSelector=_HELM_SELECTOR) if listed - AUTOMATIC_NAMES else ())
            names |= {name: name in labeled if labeled else None for name in listed}
        return names

    # The first goes alone, so that a role without these permissions is refused only once.
    names = [*map(names_in, namespaces[:1])]
    names += run_all([partial(names_in, namespace) for namespace in namespaces[1:]], workers, reader.stop)
    listing = Listing([object_names(*each) for each in sorted(zip(namespaces, names, strict=True)) if each[1]])
    return listing, [failures[kind] for kind in NAMED_KINDS if kind in failures]
