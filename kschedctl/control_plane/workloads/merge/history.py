"""What a deploy tool has applied to a live object before. That decides which fields its next apply removes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import Enum, auto
from typing import Any, Final

from msgspec import Struct

from kschedctl.objects.kinds import is_upstream_group
from kschedctl.objects.meta import FieldOwnership, KeptTemplateFields, ToolFields
from kschedctl.objects.patches.keyed_paths import KeyedPath
from kschedctl.products.appliers import KUBECTL, KUBECTL_REPLACE, Applier, applier_of
from kschedctl.sources.applied.applied_fields import NO_MANAGER, field_digest, unapplied_fields
from kschedctl.sources.parsing.untyped_data import mapping_at

_EVERY_FIELD: Final = frozenset([field_digest(())])


class Strategy(Enum):
    """How a manifest and a live object become one."""

    THREE_WAY = auto()
    """A patch writes the manifest's fields, and removes those that only the previous manifest had."""
    TWO_WAY = auto()
    """A patch has only the differences between the two manifests, whatever the live values are."""
    SERVER_SIDE = auto()
    """The API server removes the fields that the manifest omits, if the tool is their only owner."""
    REPLACE = auto()
    """The manifest overwrites the object."""


class PreviousManifest(Struct, frozen=True):
    """The manifest that Helm upgrades.

    Attributes:
        document: The manifest.
        is_stored: Whether it is Helm's own record. Otherwise it is a base revision, which may be behind.
        is_of_chart: Whether the question is about a run of Helm, so that the live object need not show that tool.
    """

    document: Mapping[str, Any]
    is_stored: bool
    is_of_chart: bool = False


class ApplyHistory(Struct, frozen=True):
    """The evidence for one merge. Fields are named by `field_digest`, and a field includes all that is inside it.

    Attributes:
        tool: The deploy tool.
        strategy: How it merges.
        unapplied: The live fields that the previous manifest lacks. None if that manifest is not known.
        owners: The managers of each field that the tool does not own alone, after it has taken over those it adopts.
        dry_run_owners: The same before it has, if that differs and the tool makes a dry run first.
        previous: The previous manifest itself, if it is known.
        is_exact: Whether the evidence decides every field, even one that only has its default.
        maybe_unapplied: The live fields that it lacks too if Helm's last upgrade has failed.
        kept_template: What the tool leaves in the pod template, apart from the fields that are read.
        template_digest: The digest of those other fields in the live template, if it leaves any.
        loses_restart_time: Whether the live template's `restartedAt` annotation goes, unless the manifest has it.
    """

    tool: Applier
    strategy: Strategy
    unapplied: frozenset[str] | None = None
    owners: Mapping[str, tuple[str, ...]] = {}
    previous: Mapping[str, Any] | None = None
    is_exact: bool = True
    maybe_unapplied: frozenset[str] = frozenset()
    kept_template: KeptTemplateFields | None = None
    template_digest: str = ""
    loses_restart_time: bool = False
    dry_run_owners: Mapping[str, tuple[str, ...]] | None = None

    def is_unapplied(self, path: KeyedPath) -> bool:
        """Return whether the previous manifest is known to lack a field."""
        return self.unapplied is not None and not self.unapplied.isdisjoint(_digests_up_from(path))

    def may_be_unapplied(self, path: KeyedPath) -> bool:
        """Return whether a field may come from a failed upgrade."""
        return bool(self.maybe_unapplied) and not self.maybe_unapplied.isdisjoint(_digests_up_from(path))

    def managers_of(self, path: KeyedPath) -> list[str]:
        """Return the names of the other managers that own a field."""
        return [owner.partition("/")[0] for owner in self.owners_of(path) if owner != NO_MANAGER]

    def owners_of(self, path: KeyedPath) -> tuple[str, ...]:
        """Return the other owners of a field. A default that no manager owns has `NO_MANAGER`."""
        digests = _digests_up_from(path) if self.owners else ()
        return next((self.owners[digest] for digest in digests if digest in self.owners), ())


def _digests_up_from(path: KeyedPath) -> Iterator[str]:
    return (field_digest(path[:length]) for length in range(len(path), -1, -1))


def apply_history(
    tool: Applier,
    summaries: FieldOwnership | None,
    live: Mapping[str, Any],
    api_version: str,
    previous: PreviousManifest | None,
    *,
    is_server_side: bool,
    adopted_managers: tuple[str, ...],
    early_managers: tuple[str, ...],
) -> ApplyHistory | None:
    """Return the evidence for a merge into the `live` fields, or None if the input has none."""
    if tool.replaces:
        return ApplyHistory(tool, Strategy.REPLACE)
    ownership = summaries.for_tool(tool.manager) if summaries else None
    if is_server_side:
        return _server_side_history(tool, ownership, adopted_managers, early_managers) if ownership else None
    if not tool.stores_manifest:
        return _last_applied_history(tool, ownership) if ownership else None
    strategy = Strategy.THREE_WAY if is_upstream_group(api_version) else Strategy.TWO_WAY
    owners = _owners(ownership) if ownership else None
    last_tool = applier_of(ownership.manager) if ownership else None
    # `kubectl replace --force` erases every entry, so it hides that the release has the object.
    is_recreated = summaries is not None and last_tool is KUBECTL_REPLACE and not summaries.earlier_tools
    is_in_release = is_recreated or (previous is not None and previous.is_stored)
    if last_tool is not None and not (last_tool.stores_manifest or is_in_release):
        # Helm takes the new manifest for the previous one of an object that it adopts.
        return ApplyHistory(tool, Strategy.THREE_WAY, _EVERY_FIELD, owners or {})
    if previous is None:
        return None if owners is None else ApplyHistory(tool, strategy, None, owners, is_exact=False)
    if last_tool is None and not (previous.is_stored or _has_set_replicas(previous, live)):
        return None
    unapplied = frozenset(unapplied_fields(live, previous.document))
    return ApplyHistory(tool, strategy, unapplied, owners or {}, previous.document, is_exact=previous.is_stored)


def _has_set_replicas(previous: PreviousManifest, live: Mapping[str, Any]) -> bool:
    """Return whether the live count is the chart's, which every version of Helm resets once the chart omits it."""
    count = mapping_at(previous.document, "spec").get("replicas")
    return previous.is_of_chart and count is not None and count == mapping_at(live, "spec").get("replicas")


def _last_applied_history(tool: Applier, ownership: ToolFields) -> ApplyHistory | None:
    owners = _owners(ownership)
    if ownership.unapplied is not None:
        return ApplyHistory(tool, Strategy.THREE_WAY, frozenset(ownership.unapplied), owners or {})
    if owners is None:
        return None
    last_tool = applier_of(ownership.manager)
    if last_tool is not tool and last_tool is not KUBECTL:  # Without the annotation, a first apply removes nothing.
        return ApplyHistory(tool, Strategy.THREE_WAY, _EVERY_FIELD, owners)
    # An export has dropped the annotation. Argo CD also lacks it if a whole Application replaces its objects.
    return ApplyHistory(tool, Strategy.THREE_WAY, None, owners, is_exact=False) if tool is KUBECTL else None


def _server_side_history(
    tool: Applier, ownership: ToolFields, adopted_managers: tuple[str, ...], early_managers: tuple[str, ...]
) -> ApplyHistory | None:
    owners = _owners(ownership)
    last_tool = applier_of(ownership.manager)
    if owners is None or last_tool is None:
        return None

    def is_adopted(manager: str) -> bool:
        return (manager.startswith(adopted_managers) or manager in early_managers) and "/" not in manager

    remaining = {digest: tuple(name for name in names if not is_adopted(name)) for digest, names in owners.items()}
    owners = {digest: names for digest, names in remaining.items() if names}
    last_manager = (not ownership.server_side and last_tool.client_side_manager) or last_tool.manager
    is_same_tool = last_tool is tool or (tool.stores_manifest and last_tool.stores_manifest)
    if not (is_same_tool or is_adopted(last_manager)):
        owners[field_digest(())] = (last_manager,)
    is_exact = ownership.foreign is not None and ownership.server_side
    adopts_later = tool.dry_runs_first and adopted_managers
    before = _server_side_history(tool, ownership, (), early_managers) if adopts_later else None
    dry_run_owners = before.owners if before and before.owners != owners else None
    return ApplyHistory(tool, Strategy.SERVER_SIDE, None, owners, is_exact=is_exact, dry_run_owners=dry_run_owners)


def _owners(ownership: ToolFields) -> dict[str, tuple[str, ...]] | None:
    """Index the foreign fields. An earlier snapshot has them only for a tool that they can conflict with."""
    tool = applier_of(ownership.manager)
    if ownership.foreign is None and not (ownership.server_side and tool and tool.force_flag):
        return None
    owners: dict[str, tuple[str, ...]] = {}
    for manager, digests in (ownership.others if ownership.foreign is None else ownership.foreign).items():
        for digest in digests:
            owners[digest] = (*owners.get(digest, ()), manager)
    return owners
