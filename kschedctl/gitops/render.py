"""Render a repository and its base revision, and write the applications that differ."""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from kschedctl.errors import InputError, Place, UsageError
from kschedctl.gitops.checkout import Checkout
from kschedctl.gitops.deployed_base import adjust_base
from kschedctl.gitops.documents import Key, key_of, objects_in
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.output import annotated_documents, reason_of, write_applications
from kschedctl.gitops.programs import Programs, RenderOptions
from kschedctl.gitops.revision import render_revision

_MAX_EXCERPT: Final = 250


def render_repository(options: RenderOptions, on_warning: Callable[[str], None]) -> tuple[int, int]:
    """Write OUTPUT/head and OUTPUT/base. Return how many applications were written, and how many exist.

    Raises:
        UsageError: An option is wrong or missing.
        InputError: A path in the options cannot be rendered.
    """
    _check_paths(options)
    with tempfile.TemporaryDirectory(prefix="render-") as scratch:
        programs = Programs(options, Path(scratch).resolve())
        programs.options = replace(options, repositories=[*options.repositories, *_remotes(programs)])
        base = render_revision(options.base, programs) if options.base else None
        head = render_revision(options.root, programs, base)
        _report_problems(head, on_warning)
        if base:
            adjust_base(base, head, on_warning)
    try:
        return _write(head, base)
    except OSError as error:
        hint = "Pass a writable directory to --output."
        raise UsageError(f"cannot write {error.filename}: {error.strerror}", hint=hint) from None


def _check_paths(options: RenderOptions) -> None:
    if options.base and (options.base == options.root or not (options.base / ".git").exists()):
        hint = "Create one with: git worktree add --detach ../base main"
        raise UsageError(f"--base {options.base} is not the root of another Git checkout", hint=hint)
    for path in (*options.paths, *options.values_files):
        if not any(os.path.exists(root / path.lstrip("/")) for root in (options.root, options.base) if root):
            raise UsageError(f"{path} not found", hint="Pass paths relative to the root of the repository.")


def _remotes(programs: Programs) -> list[str]:
    try:
        return re.findall(r"\t(\S+)", programs.run("git", "remote", "--verbose"))
    except RenderError as error:
        hint = "Run it in the root of a Git repository that you own, with git installed."
        raise UsageError(error.detail.partition("\n")[0] or error.message, hint=hint) from None


def _report_problems(head: Checkout, on_warning: Callable[[str], None]) -> None:
    for name, application in head.applications.items():
        if reason := reason_of(application):
            detail = " ".join(application.error.detail.split()) if application.error else ""
            if len(detail) > 2 * _MAX_EXCERPT:  # Helm starts with the cause, and Kustomize ends with it
                detail = f"{detail[:_MAX_EXCERPT]} ... {detail[-_MAX_EXCERPT:]}"
            on_warning(
                ": ".join(filter(None, (f"cannot render {name}" if application.error else name, reason, detail)))
            )
    for path in head.options.paths:
        if error := head.applications[path].error:
            raise InputError(f"cannot render it: {error.message}", place=Place(path), hint="See the warning above.")
    if head.possible_url and not head.branches:  # both revisions would be what that URL has
        hint = f"If {head.possible_url} does, pass it with --repo."
        raise UsageError("no source refers to this repository", hint=hint)


def _selected_names(head: Checkout, base: Checkout | None) -> list[str]:
    """Return the applications of both revisions that deploy to the chosen cluster."""
    applications = head.applications | (base.applications if base else {}) | head.applications
    clusters = sorted({application.destination for application in applications.values()} - {""})
    chosen = head.options.destination
    hint = f"Pass --destination with one of {', '.join(clusters)}." if clusters else "Omit --destination."
    if chosen and chosen not in clusters:
        raise UsageError(f"no Application deploys to {chosen}", hint=hint)
    if not chosen and len(clusters) > 1:
        raise UsageError("the Applications deploy to several clusters", hint=hint)
    return [name for name, entry in applications.items() if not chosen or entry.destination in ("", chosen)]


def _write(head: Checkout, base: Checkout | None) -> tuple[int, int]:
    names = _selected_names(head, base)
    after = annotated_documents(head)
    before = annotated_documents(base) if base else {}
    changed_names = [name for name in names if after.get(name) != before.get(name)]

    def keys_in(selected_names: Iterable[str]) -> set[Key]:
        return {key_of(obj) for name in selected_names for obj in objects_in(after.get(name, ()))}

    write_applications(head.options.output / "head", after, changed_names, set())
    if base:  # what another application still has is not deleted
        write_applications(
            head.options.output / "base", before, changed_names, keys_in(names) - keys_in(changed_names)
        )
    return len(changed_names), len(names)
