"""Find the variables that have two sources once a write is merged into the live workload.

An apply removes the old source only if that is its own: in the previous manifest for a client-side apply, and in its
managed fields alone for a server-side one. Forcing conflicts does not help. A patch removes only what it names.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.apply_method import ApplyMethod
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.objects.meta import TopLevel, VariableSource
from kschedctl.sources.applied.variable_sources import LITERAL, Variable, source_names, variables_of
from kschedctl.sources.parsing.line_map import path_text
from kschedctl.sources.parsing.untyped_data import mapping_at


def applied_clashes(
    document: Mapping[str, Any], live: TopLevel | None, method: ApplyMethod, release: ManifestSet
) -> Iterator[RuleViolation]:
    """Yield the variables of a manifest whose live source its deploy tool leaves in place."""
    tool = method.applier.name
    for variable, source in () if method.replaces else changed_sources(document, live, method.applier.manager):
        if source.manager in method.early_managers:
            continue
        cause = f"the live {source.field} comes from {source.manager or 'an edit in the cluster'}"
        is_kept = _keeps_source(variable, source, method, release.base_document(document))
        if method.applier.dry_runs_first and not is_kept and (source.manager or _is_first_apply(live, method)):
            cause = f"the live {source.field} comes from {source.manager or 'another tool'}"
            yield clash(variable, source, f"{cause}, and {tool}'s dry run keeps it")
        elif is_kept is None:
            origin = f"{cause}, so {tool} removes it only if the previous release had it too"
            yield replace(clash(variable, source, origin), rule="apply-may-fail", is_certain=False)
        elif is_kept:
            yield clash(variable, source, f"{cause}, and {tool} removes only what it has applied itself")


def _is_first_apply(live: TopLevel | None, method: ApplyMethod) -> bool:
    """Return whether `managedFields` show that only other tools have written an object."""
    ownership = live.metadata.kschedctl_ownership if live else None
    fields = ownership.for_tool(method.applier.manager) if ownership else None
    return fields is not None and fields.foreign is not None and fields.manager != method.applier.manager


def _keeps_source(
    variable: Variable, source: VariableSource, method: ApplyMethod, previous: Mapping[str, Any]
) -> bool | None:
    """Return whether an apply leaves the live source in place, or None if the input does not show it."""
    applier = method.applier
    is_foreign = bool(source.manager) and not source.manager.startswith(method.adopted_managers)
    if method.is_server_side:
        return is_foreign
    if _removes_explicitly(variable, source):
        return False
    if applier.reads_last_applied and method.is_server_side is False:
        return source.unapplied
    # A server-side apply would leave the last-applied configuration outdated, so here it proves nothing.
    if not (is_foreign or (applier.reads_last_applied and source.unapplied)):
        return False
    return (variable.container, variable.name, source.field) not in source_names(previous) if previous else None


def changed_sources(
    document: Mapping[str, Any], live: TopLevel | None, manager: str = ""
) -> Iterator[tuple[Variable, VariableSource]]:
    """Yield each variable that a tool writes, and whose live source is known to be another one, with that source."""
    ownership = live.metadata.kschedctl_ownership if live else None
    sources = ownership.for_tool(manager).variables if ownership else {}
    if not sources:
        return
    for variable in variables_of(document):
        source = sources.get(variable.digest)
        if source is not None and variable.source not in ("", source.field):
            yield variable, source


def _removes_explicitly(variable: Variable, source: VariableSource) -> bool:
    """Return whether a written variable sets its live source to null."""
    fields = {**variable.fields, **mapping_at(variable.fields, "valueFrom")}
    names = [LITERAL] if source.field == LITERAL else ["valueFrom", source.field]
    return any(name in fields and not fields[name] for name in names)


def clash(variable: Variable, source: VariableSource, origin: str, next_step: str = "") -> RuleViolation:
    """Return the API server's error for a variable with two sources."""
    if LITERAL in (variable.source, source.field):
        message = "may not be specified when `value` is not empty"
    else:
        message = "may not have more than one field specified at a time"
    return RuleViolation(
        path_text((*variable.path, "valueFrom")),
        f'Invalid value: "": {message}',
        rule="apply-rejected",
        flaw=f"would have both {variable.source} and {source.field} in the variable {variable.name}",
        origin=origin,
        next_step=next_step or f"Remove {variable.name} from the live object first, which starts a rollout",
    )
