"""Render a repository and its base revision, and write the applications that differ."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from copy import copy
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.errors import InputError, KschedError, Place, UsageError
from kschedctl.gitops.checkout import Checkout
from kschedctl.gitops.conflicts import find_conflicts
from kschedctl.gitops.deletions import OwnerDeletions
from kschedctl.gitops.deployed_base import adjust_base
from kschedctl.gitops.documents import Key, LocatedText, key_of, objects_in
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.flux.references import health_checked_dependencies
from kschedctl.gitops.git_base import GitCheckout
from kschedctl.gitops.omissions.omission import Omission, omission_texts
from kschedctl.gitops.omissions.rules import omissions_in_files
from kschedctl.gitops.options import RenderOptions
from kschedctl.gitops.output import add_build_errors, annotated_documents, file_texts, reason_of
from kschedctl.gitops.output_directory import OutputDirectory
from kschedctl.gitops.programs import Programs
from kschedctl.gitops.renamed_owners import renamed_owners
from kschedctl.gitops.revision import render_revision
from kschedctl.gitops.scratch import scratch_directory
from kschedctl.gitops.trees import Tree
from kschedctl.sources.credentials import mask_credentials
from kschedctl.sources.files.checkout_links import real_path
from kschedctl.sources.parsing.document import raise_all
from kschedctl.sources.parsing.yaml import read_yaml


class ApplicationCounts(NamedTuple):
    """What has become of the applications. Of one that has `failed`, at most its own resource is written."""

    written: int
    failed: int
    unchanged: int


class ChangedApplications(NamedTuple):
    """The manifests of the applications that differ, by file name."""

    head_texts: dict[str, str]
    base_texts: dict[str, str]
    counts: ApplicationCounts


def render_repository(options: RenderOptions, on_warning: Callable[[str], None]) -> ApplicationCounts:
    """Write OUTPUT/head and OUTPUT/base.

    Raises:
        UsageError: An option is wrong or missing.
        InputError: A path in the options cannot be rendered, the change has broken YAML or conflicting copies, or the
            output cannot be written.
        InputErrors: There are several such problems.
        ProgramTimeoutError: A program exceeds the time limit.
    """
    output = OutputDirectory(_with_relative_paths(options))
    with output.claimed(), scratch_directory("render-") as scratch:
        if options.base and (options.base == options.root or not (options.base / ".git").exists()):
            hint = "Create one with: git worktree add --detach ../base main"
            raise UsageError(f"--base {options.base} is not the root of another Git checkout", hint=hint)
        programs = prepared_programs(options, scratch)
        head_root, *base_roots = programs.trees
        base = render_revision(base_roots[0], programs) if base_roots else None
        head = render_revision(head_root, programs, base)
        omissions = omissions_in_files(head, base, on_warning)
        changed = changed_applications(head, base, omissions, on_warning)
        for omission in omissions:
            on_warning(mask_credentials(omission.reason))
        output.replace(changed.head_texts | omission_texts(omissions), changed.base_texts)
        return changed.counts


def prepared_programs(options: RenderOptions, scratch: Path, trees: Sequence[Tree] = ()) -> Programs:
    """Return the programs for a run, which know the repository's remotes. Without `trees`, both are working trees.

    Raises:
        UsageError: A path is in neither revision, or the root is no Git repository.
    """
    options = _with_relative_paths(options)
    options = replace(options, repositories=[*options.repositories, *_remotes(Programs(options, scratch))])
    trees = trees or list(_working_trees(options, scratch))
    _check_paths(options, trees)
    return Programs(options, scratch, trees)


def _working_trees(options: RenderOptions, scratch: Path) -> Iterator[Tree]:
    for name, root in (("head", options.root), ("base", options.base)):
        if root:
            checkout = GitCheckout(root, options.environment, options.timeout)
            yield Tree.of_working_tree(checkout, scratch / name, options.separate_directories())


def changed_applications(
    head: Checkout,
    base: Checkout | None,
    omissions: Sequence[Omission],
    on_warning: Callable[[str], None],
    *,
    is_brief: bool = False,
) -> ChangedApplications:
    """Compare two revisions, and adjust the base to what is deployed. For the errors, see `render_repository`.

    With `is_brief`, one warning stands for all problems of the applications that the change does not reach.
    """
    _report_problems(head, _untouched_names(head, base) if is_brief and base else set(), on_warning)
    if base:
        adjust_base(base, head, on_warning)
    names = _selected_names(head, base)
    raise_all(list(_new_syntax_errors(head, base, names)))
    if not any(omission.may_empty_a_path for omission in omissions):
        _require_objects(head, base)
    return _differences(head, base, names, _check_conflicts(head, base, names, on_warning))


def _with_relative_paths(options: RenderOptions) -> RenderOptions:
    return replace(
        options,
        paths=[_from_root(options.root, path) for path in options.paths],
        values_files=[_from_root(options.root, path) for path in options.values_files],
    )


def _from_root(root: Path, path: str) -> str:
    """Make an absolute path into the repository relative, so that it applies to both revisions."""
    for parent in reversed([Path(path), *Path(path).parents]) if os.path.isabs(path) else ():
        if real_path(parent) == root:
            return Path(path).relative_to(parent).as_posix()
    return path


def _check_paths(options: RenderOptions, trees: Sequence[Tree]) -> None:
    roots = [root for tree in trees for root in (tree.root, tree.checkout_root)]
    for path in (*options.paths, *options.values_files):
        if not any(os.path.exists(root / path.lstrip("/")) for root in roots):
            problem = "is outside of the repository" if os.path.exists(path) else "not found"
            raise UsageError(f"{path} {problem}", hint="Pass paths relative to the root of the repository.")


def _remotes(programs: Programs) -> list[str]:
    try:
        return re.findall(r"\t(\S+)", programs.run("git", "remote", "--verbose", task="listing the remotes"))
    except RenderError as error:
        hint = (
            "Run it in the root of a Git repository that you own, with git installed. "
            "A plain chart needs neither: use kschedctl gate CHART, or helm template."
        )
        raise UsageError(error.detail.partition("\n")[0] or error.message, hint=hint) from None


def _untouched_names(head: Checkout, base: Checkout) -> set[str]:
    """Return the applications that have the same problem, with the same inputs, in both revisions."""
    names = set()
    for name, application in head.applications.items():
        before = base.applications.get(name)
        if before is None or not application.resource or not reason_of(application):
            continue
        has_same_problem = (before.state, reason_of(before)) == (application.state, reason_of(application))
        if has_same_problem and before.resource == application.resource:
            names.add(name)
    return names


def _report_problems(head: Checkout, untouched_names: set[str], on_warning: Callable[[str], None]) -> None:
    if untouched_names:
        on_warning(
            f"cannot fully render {len(untouched_names)} of the applications, as in the base; "
            "kschedctl render lists them"
        )
    for name, application in head.applications.items():
        if application.resource and name not in untouched_names and (reason := reason_of(application)):
            text = f"cannot render {name}: {reason}" if application.error else f"{name}: {reason}"
            on_warning(application.failure.with_detail(text) if application.failure else text)
    for path in head.options.paths:
        if error := head.applications[path].error:
            message = error.with_detail(f"cannot render {path if error.origin else 'it'}: {error.message}")
            raise InputError(message, place=error.origin or Place(path))
    if head.possible_url and not head.branches:  # both revisions would be what that URL has
        hint = f"If {mask_credentials(head.possible_url)} does, pass it with --repo."
        raise UsageError("no source refers to this repository", hint=hint)


def _selected_names(head: Checkout, base: Checkout | None) -> list[str]:
    """Return the applications of both revisions that deploy to the chosen cluster."""
    applications = head.applications | (base.applications if base else {}) | head.applications
    clusters = sorted({application.destination for application in applications.values()} - {""})
    chosen = head.options.destination
    choices = mask_credentials(", ".join(clusters))
    hint = f"Pass --destination with one of {choices}." if clusters else "Omit --destination."
    if chosen and chosen not in clusters:
        raise UsageError(f"no Application deploys to {mask_credentials(chosen)}", hint=hint)
    if not chosen and len(clusters) > 1:
        raise UsageError("the Applications deploy to several clusters", hint=hint)
    return [name for name, entry in applications.items() if not chosen or entry.destination in ("", chosen)]


def _new_syntax_errors(head: Checkout, base: Checkout | None, names: list[str]) -> Iterator[InputError]:
    """Locate broken YAML in the repository, which the gate cannot. The gate ignores what the base has too."""

    def invalid_documents(checkout: Checkout) -> dict[str, LocatedText]:
        applications = (checkout.applications[name] for name in names if name in checkout.applications)
        texts = (text for entry in applications for text in entry.documents if isinstance(text, LocatedText))
        return {re.sub(r"(?m)^#.*\n?", "", text).strip(): text for text in texts}

    known = invalid_documents(base) if base else {}
    for text in (text for content, text in invalid_documents(head).items() if content not in known):
        padding = "\n" * ((text.place.line or 1) - 1)  # messages quote line numbers too
        for document in read_yaml((padding + text).encode()):
            for problem in document.problems:
                yield InputError(problem.message, place=Place(text.place.file, line=problem.line), hint=problem.hint)


def _require_objects(head: Checkout, base: Checkout | None) -> None:
    """Fail on a path that yields nothing, since every change to it would pass."""
    for path in head.options.paths:
        before = base.applications[path] if base else None
        if not (head.applications[path].keys or (before and (before.keys or before.error))):
            message = "has no Kubernetes objects" + (" in either revision" if base else "")
            hint = "Pass manifests, a kustomization or a chart. Helm values go in --values; Jsonnet is not supported."
            raise InputError(message, place=Place(path), hint=hint)


def _check_conflicts(
    head: Checkout, base: Checkout | None, names: list[str], on_warning: Callable[[str], None]
) -> set[Key]:
    """Fail on the conflicts that the change adds or edits. Return the objects whose conflict it resolves."""
    before = find_conflicts(base, names) if base else {}
    after = find_conflicts(head, names)
    errors: list[KschedError] = []
    for key, conflict in after.items():
        if key in before and before[key].objects == conflict.objects:
            on_warning(f"{conflict.error}; the base has the same copies")
        else:
            errors.append(conflict.error)
    raise_all(errors)
    return (before.keys() - after.keys()) & head.objects.keys()


def _differences(
    head: Checkout, base: Checkout | None, names: list[str], ambiguous_keys: set[Key]
) -> ChangedApplications:
    """Either copy of an ambiguous object may be live, so it counts as new."""
    deletions = OwnerDeletions(base.applications if base else {}, head.applications, set(names))
    after = annotated_documents(head, deletions.recreated)
    before = annotated_documents(base, deletions.removed) if base else {}
    for old_name, new_name in renamed_owners(base, head) if base else ():
        before[old_name].append(after[new_name][0])  # so that the gate takes its doubt for one that the base has too
    owners = {name for key in ambiguous_keys for name in head.owners[key]} | deletions.dependent_names()
    # An edit that has no effect on this Kubernetes version may have one on the cluster's.
    versioned = {
        name
        for name, application in head.applications.items()
        if base
        and name in base.applications
        and application.versioned_inputs != base.applications[name].versioned_inputs
    }
    changed_names = [name for name in names if after.get(name) != before.get(name) or name in owners | versioned]
    # The gate needs an unchanged dependency's resource to see that a live workload keeps it from becoming ready.
    for name in (name for name in changed_names if name in head.applications):
        for dependency in health_checked_dependencies(head, head.applications[name].resource):
            if dependency in after and dependency not in changed_names:
                for documents in (after, before) if base else (after,):
                    documents.setdefault(name, []).append(copy(after[dependency][0]))

    def keys_in(selected_names: Iterable[str]) -> set[Key]:
        return {key_of(obj) for name in selected_names for obj in objects_in(after.get(name, ()))}

    # What another application still has is not deleted.
    skipped_keys = (keys_in(names) - keys_in(changed_names)) | ambiguous_keys
    add_build_errors(head, after, before)
    head_texts = file_texts(after, changed_names, set())
    base_texts = file_texts(before, changed_names, skipped_keys)
    failed = {name for name in names if name in head.applications and head.applications[name].error}
    written = set(changed_names) - failed
    counts = ApplicationCounts(len(written), len(failed), len(set(names) - written - failed))
    return ChangedApplications(head_texts, base_texts, counts)
