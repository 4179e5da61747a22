"""Settings that affect how a change is parsed."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.sources.loading.paths import check_input_path
from kschedctl.whatif.changes.changes import Patch
from kschedctl.whatif.changes.object_changes import StrategicPatch
from kschedctl.whatif.changes.targets import DEFAULT_NAMESPACE


class ChangeContext(Struct, frozen=True):
    """Settings shared by all changes of a command or scenario.

    Attributes:
        directory: The base for relative paths, or None for the working directory.
        fail_mode: What happens to the nodes that fail.
        rollout: What happens to the running pods of patched workloads.
        namespace: The namespace for references that have none.
        is_fail_mode_assumed: Whether the user left `fail_mode` open.
    """

    directory: Path | None = None
    fail_mode: FailMode = FailMode.GONE
    rollout: RolloutMode = RolloutMode.ROLLING
    namespace: str | None = None
    is_fail_mode_assumed: bool = False

    def qualify_reference(self, object_reference: str) -> str:
        """Prefix `KIND/NAME` with the namespace, if one is set."""
        if self.namespace and object_reference.count("/") == 1:
            return f"{self.namespace}/{object_reference}"
        return object_reference

    def patch(self, patch_document: Mapping[str, Any]) -> Patch:
        """Build a patch change from a document.

        Raises:
            UsageError: It lacks `kind` or `metadata.name`.
        """
        self._target_of(patch_document)
        return Patch(dict(patch_document), self.rollout, self.namespace or DEFAULT_NAMESPACE)

    def strategic_patch(self, patch_document: Mapping[str, Any]) -> StrategicPatch:
        """Like `patch`, for a strategic merge patch."""
        return StrategicPatch(self._target_of(patch_document), patch_document, self.rollout)

    def _target_of(self, patch_document: Mapping[str, Any]) -> str:
        metadata = patch_document.get("metadata")
        if not patch_document.get("kind") or not isinstance(metadata, Mapping) or not metadata.get("name"):
            raise UsageError("a patch must be an object with kind and metadata.name")
        reference = f"{patch_document['kind']}/{metadata['name']}"
        namespace = metadata.get("namespace")
        return f"{namespace}/{reference}" if namespace else self.qualify_reference(reference)

    def resolve_path(self, file_path: str) -> str:
        """Resolve a path against `directory`."""
        if self.directory is None or file_path == "-":
            return file_path
        path = os.path.normpath(self.directory / file_path)
        check_input_path(path)  # a scenario that fails early never opens it, but its report is written
        return path
