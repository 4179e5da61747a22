"""Select the files to read from a cluster dump, and record what the dump lacks."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator

from msgspec import Struct, field

from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.sources.dumps import support_bundle
from kschedctl.sources.dumps.layouts import CLUSTER_INFO, MUST_GATHER, SUPPORT_BUNDLE, VELERO, DumpLayout
from kschedctl.sources.files.content import Input
from kschedctl.sources.snapshots import completeness, missing_kinds
from kschedctl.sources.snapshots.snapshot import Header, MissingKind, Note

_OBJECT = re.compile(rb'(?!\s*\[).*?apiVersion"?\s*:', re.DOTALL)


class Dump(Struct):
    """One dump in a directory or an archive.

    Attributes:
        layout: The tool that wrote it.
        root: Its directory, empty or ending in a slash.
        paths: Its YAML and JSON files, relative to its root.
        open_file: Returns the input for one of these paths.
    """

    layout: DumpLayout
    root: str
    paths: list[str]
    open_file: Callable[[str], Input]
    _error_files: list[str] = field(default_factory=list)

    @property
    def run_directory(self) -> str:
        """The directory that one run of the tool wrote; must-gather puts a dump per image in it."""
        parent, _, name = self.root.rstrip("/").rpartition("/")
        return parent if self.layout is MUST_GATHER and "-sha256-" in name else self.root

    def inputs(self) -> Iterator[tuple[str, Input]]:
        """Yield the path and content of each file that holds objects."""
        known_paths = set(self.paths)
        for path in self.paths:
            if not self.layout.holds_objects(path):
                # The top level mixes the tool's own metadata with files that users add.
                if "/" not in path and _OBJECT.match((source := self.open_file(path)).read()):
                    yield path, source
            elif self.layout is SUPPORT_BUNDLE and path.endswith(".yaml"):
                if f"{path.removesuffix('.yaml')}.json" not in known_paths:  # otherwise it is a copy
                    yield path, support_bundle.yaml_with_kind(self.open_file(path))
            elif self.layout is SUPPORT_BUNDLE:
                yield from self._bundle_inputs(path)
            elif self.layout is not VELERO or not _is_versioned_copy(path, known_paths):
                yield path, self.open_file(path)

    def _bundle_inputs(self, path: str) -> Iterator[tuple[str, Input]]:
        source = self.open_file(path)
        kind = self.layout.kind_of(path)
        assert kind is not None
        if not path.endswith(support_bundle.ERRORS_SUFFIX) or path.count("/") > 1:
            yield path, support_bundle.with_kind(source, kind)
        elif support_bundle.reports_errors(source):
            self._error_files.append(path)

    def namespace_listed_in(self, path: str) -> str | None:
        """Return the namespace if this file is its pod list."""
        pod_list_match = re.fullmatch(self.layout.pod_list, path)
        return pod_list_match[1] if pod_list_match else None

    def header(self, namespaces: Iterable[str]) -> Header:
        """Describe what the dump lacks, after `inputs` has been read.

        Args:
            namespaces: The namespaces that its objects show to exist.
        """
        notes = list(self._namespace_notes(namespaces))
        absent_kinds: list[MissingKind] = []
        for path in self._error_files:
            kind = self.layout.kind_of(path)
            assert kind is not None
            if kind.type in (Node, Pod):
                notes.append(completeness.collection_error_note(path))
            else:
                absent_kinds.append(missing_kinds.unavailable(kind, f"see {path}"))
        if self.layout is CLUSTER_INFO:
            absent_kinds += completeness.NOT_IN_CLUSTER_INFO
        kubernetes_version = ""
        if support_bundle.VERSION_FILE in self.paths:
            kubernetes_version = support_bundle.server_version(self.open_file(support_bundle.VERSION_FILE))
        return Header(kubernetes_version=kubernetes_version, missing=tuple(absent_kinds), notes=tuple(notes))

    def _namespace_notes(self, namespaces: Iterable[str]) -> Iterator[Note]:
        layout = self.layout
        if layout.limitation:
            yield completeness.partial_note(layout.limitation)
            return
        listed_namespaces = set(filter(None, map(self.namespace_listed_in, self.paths)))
        if not listed_namespaces >= {*namespaces, *completeness.BUILT_IN_NAMESPACES}:
            fix_command = completeness.DUMP_ALL_COMMAND if layout is CLUSTER_INFO else ""
            namespace_scope_text = completeness.namespaces_text(listed_namespaces)
            yield completeness.partial_note(f"the {layout.name} has pods for {namespace_scope_text}", fix_command)


def _is_versioned_copy(path: str, known_paths: set[str]) -> bool:
    """Return whether Velero also stored this object outside the version directory."""
    unversioned_path = re.sub(r"/[^/]+-preferredversion/", "/", path, count=1)
    return unversioned_path != path and unversioned_path in known_paths
