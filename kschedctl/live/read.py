"""Load a live cluster in place of files."""

from __future__ import annotations

from collections import Counter
from datetime import datetime

from kschedctl.live.connection import Connection
from kschedctl.live.snapshot import TakeOptions, take_snapshot
from kschedctl.observer import SILENT, Observer
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.parsing.position import DocumentPosition
from kschedctl.sources.parsing.provenance import DocumentOrigin, Provenance


def read_cluster(
    connection: Connection, now: datetime, options: TakeOptions | None = None, observer: Observer = SILENT
) -> LoadedObjects:
    """Load a live cluster, as `sources.load.load` loads files. Takes the same arguments as `take_snapshot`.

    Raises:
        ClusterError: the cluster cannot be read.
    """
    snapshot = take_snapshot(connection, now, options, observer)
    objects = list(snapshot.objects)
    origin = DocumentOrigin(0, DocumentPosition(str(connection), None, lambda path: None))
    provenance = Provenance([origin], [()] * len(objects))
    return LoadedObjects(
        objects, Counter(), provenance, (snapshot.header,), full_objects=snapshot.full_objects, usage=snapshot.usage
    )
