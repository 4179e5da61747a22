"""Find the namespaces that a command asks about, so that a live read can skip the names in all others."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec import Struct

from kschedctl.errors import KschedError
from kschedctl.objects.kind_names import find_kind
from kschedctl.sources.files.content import RenderedManifests
from kschedctl.sources.load import load
from kschedctl.sources.manifests.charts import is_chart
from kschedctl.sources.namespacing import explicit_namespace
from kschedctl.sources.parsing.untyped_data import mapping_at

if TYPE_CHECKING:
    from kschedctl.live.names import NameScope


class QuestionScope(Struct, frozen=True):
    """What a command's arguments name.

    Attributes:
        namespace: That of `-n` or of the context.
        manifests: The paths of its manifests.
        references: The live objects, as `[NAMESPACE/][TYPE/]NAME`.
        has_changes: Whether it has changes or scenarios, which can name any object.
        is_cluster_wide: Whether its verdict also covers the pods of other namespaces.
        is_release: Whether it applies all manifests. `-n` does not confine those of kinds such as ConfigMap.
        is_about_single_pods: Whether one namespace may be enough for an answer, as it is for `explain`.
    """

    namespace: str | None
    manifests: Sequence[str] = ()
    references: Sequence[str] = ()
    has_changes: bool = False
    is_cluster_wide: bool = False
    is_release: bool = False
    is_about_single_pods: bool = False

    def fallback_namespace(self) -> str:
        """Return the namespace to read if the whole cluster is forbidden, or an empty string to fail then.

        A pipeline that has lost its role must not go on with a part of the cluster, so most questions need `-n`.
        """
        namespace = explicit_namespace(self.namespace)
        if namespace or not self.is_about_single_pods:
            return namespace or ""
        prefixes = {reference.partition("/")[0] for reference in self.references if "/" in reference}
        named = {prefix for prefix in prefixes if find_kind(prefix) is None} or _manifest_namespaces(self.manifests)
        return min(named) if named else str(self.namespace or "default")

    def name_scope(self) -> NameScope | None:
        """Return the names to list, or None if the question may need any."""
        from kschedctl.live.names import NameScope

        if self.has_changes:
            return None
        namespaces = _manifest_namespaces(self.manifests)
        if namespaces is None and explicit_namespace(self.namespace) and not self.is_release:
            namespaces = set()
        if namespaces is None:
            return None
        namespaces.update(reference.partition("/")[0] for reference in self.references if "/" in reference)
        namespaces.add(str(self.namespace or "default"))
        return NameScope(frozenset(namespaces), self.is_cluster_wide, has_manifests=bool(self.manifests))


def _manifest_namespaces(paths: Sequence[str]) -> set[str] | None:
    """Return the namespaces that manifests set, or None if they cannot be read in advance."""
    if not all(map(_can_be_reread, paths)):
        return None
    try:
        inputs = [load([path], check_fields=True) for path in paths]  # a base revision repeats the objects
    except KschedError:  # the command reports it, or skips that document
        return None
    written = (
        mapping_at(document.data, "metadata").get("namespace") for loaded in inputs for document in loaded.documents
    )
    derived = (obj.metadata.namespace for loaded in inputs for obj in loaded.objects)
    return set(map(str, filter(None, (*written, *derived))))


def _can_be_reread(path: str) -> bool:
    if isinstance(path, RenderedManifests):
        return True
    if is_chart(path):  # only the cluster decides what it renders
        return False
    return path != "-" and not path.startswith("/dev/") and (os.path.isfile(path) or os.path.isdir(path))
