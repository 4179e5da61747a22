"""Turn the arguments and options of a command about pods into its selection."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import TYPE_CHECKING, TypeVar

from msgspec.structs import replace

from kschedctl.sources.loading.paths import rereadable
from kschedctl.sources.namespacing import explicit_namespace

from .pod_arguments import split_arguments
from .question_scope import QuestionScope

if TYPE_CHECKING:
    from kschedctl.operations.explain.selection import PodSelection

    from .change_options import PreparedChanges
    from .options import ManifestOptions

SelectionT = TypeVar("SelectionT", bound="PodSelection")


def with_arguments(
    selection: SelectionT, arguments: Sequence[str], options: ManifestOptions, selector: str | None
) -> SelectionT:
    """Fill in the manifests, the names and the selector. As in kubectl, `pods` may precede `-l`.

    Raises:
        UsageError: A selector is combined with files or names.
    """
    paths, references = split_arguments(arguments)
    if references in (["po"], ["pod"], ["pods"]) and selector:
        references = []
    namespace = None if options.all_namespaces else options.namespace
    return replace(
        selection, manifests=options.paths(paths), references=references, selector=selector, namespace=namespace
    )


def scope_of(
    selection: PodSelection, options: ManifestOptions, changes: PreparedChanges, *, with_victims: bool = False
) -> QuestionScope:
    """Return what a selection of pods is about. The victims of a preemption can be in any namespace."""
    paths, references = selection.manifests, selection.references
    is_narrowed = not options.all_namespaces and (paths or references or explicit_namespace(options.namespace))
    is_cluster_wide = with_victims or not is_narrowed
    return QuestionScope(
        options.namespace, paths, references, changes.options.has_changes, is_cluster_wide, is_about_single_pods=True
    )


def with_inputs(selection: SelectionT, changes: PreparedChanges) -> SelectionT:
    """Add the changes, and read stdin and pipes. Call it after loading the cluster, which checks who uses stdin."""
    paths = [rereadable(path, sys.stdin.buffer) for path in selection.manifests]
    return changes.added_to(replace(selection, manifests=paths))
