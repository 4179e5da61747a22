"""Render every application of a revision, starting from the paths on the command line."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

from kschedctl.gitops.argo_cd.application_sets import render_application_set
from kschedctl.gitops.argo_cd.applications import render_application
from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import Document, Key, application_name, get, in_namespace, key_of, objects_in, parse
from kschedctl.gitops.failures import RenderError, reading_repository
from kschedctl.gitops.fields import invalid_fields, unsupported_fields
from kschedctl.gitops.flux.helm_releases import render_helm_release
from kschedctl.gitops.flux.kustomizations import render_kustomization
from kschedctl.gitops.flux.references import (
    BOOTSTRAP_NAME,
    HELM_GROUP,
    KUSTOMIZE_GROUP,
    check_dependencies,
    find_object,
    reference_key,
)
from kschedctl.gitops.helm import ChartRelease, template
from kschedctl.gitops.kustomize import build
from kschedctl.gitops.programs import Programs
from kschedctl.gitops.repository_files import inside, kustomization_in, read_text
from kschedctl.gitops.source_ignore import SourceIgnore
from kschedctl.gitops.unrendered import render_state
from kschedctl.products.sync_errors import SyncErrorCode

RENDERERS: Final[Mapping[tuple[str, str], Callable[[Checkout, RenderedApplication], list[Document]]]] = {
    ("argoproj.io", "Application"): render_application,
    ("argoproj.io", "ApplicationSet"): render_application_set,
    (KUSTOMIZE_GROUP, "Kustomization"): render_kustomization,
    (HELM_GROUP, "HelmRelease"): render_helm_release,
}
_MAX_APPLICATIONS: Final = 5000
"""An application that renames and applies itself would otherwise never end."""


def render_revision(root: Path, programs: Programs, previous: Checkout | None = None) -> Checkout:
    """Return the applications of a checkout, each with its objects."""
    checkout = Checkout(root, programs, previous)
    for path in programs.options.paths:
        _add(checkout, path, RenderedApplication())
    while pending_keys := _pending_keys(checkout):
        if len(checkout.applications) > _MAX_APPLICATIONS:
            raise RenderError(f"more than {_MAX_APPLICATIONS} applications; check that none creates copies of itself")
        resource = checkout.objects[min(pending_keys, key=lambda key: _order(checkout, key))]
        application = RenderedApplication(resource, is_suspended=bool(get(resource, "spec.suspend")))
        _add(checkout, application.name, application)
    for application in checkout.applications.values():
        if application.resource:
            _conclude(checkout, application)
    return checkout


def _pending_keys(checkout: Checkout) -> list[Key]:
    resources = ((key, obj) for key, obj in checkout.objects.items() if key[:2] in RENDERERS)
    return [key for key, obj in resources if application_name(obj) not in checkout.applications]


def _order(checkout: Checkout, key: Key) -> tuple[bool, int, bool]:
    """Put off what may need objects that are not rendered yet. The bootstrap may patch the others."""
    references = get(checkout.objects[key], "spec.postBuild.substituteFrom")
    references = [*(references if isinstance(references, list) else ()), get(checkout.objects[key], "spec.sourceRef")]
    missing_count = sum(not find_object(checkout, reference_key(entry, key[2])) for entry in references if entry)
    return key[1] == "HelmRelease", missing_count, key[3] != BOOTSTRAP_NAME


def _add(checkout: Checkout, name: str, application: RenderedApplication) -> None:
    try:
        with reading_repository():
            if application.resource:
                _check_fields(checkout, application)
                application.documents = RENDERERS[key_of(application.resource)[:2]](checkout, application)
            else:
                application.documents = _render_argument(checkout, name)
    except RenderError as error:
        application.error = error
    checkout.applications[name] = application
    checkout.objects |= {key_of(obj): obj for obj in objects_in(application.documents)}


def _check_fields(checkout: Checkout, application: RenderedApplication) -> None:
    application.doubts |= dict.fromkeys(unsupported_fields(application.resource))
    problems = list(invalid_fields(application.resource))
    if not problems or checkout.previous is None:
        return
    # If the base has the same problem, something outside these paths completes such resources, as a patch can.
    peers = [peer.resource for peer in checkout.previous.applications.values() if peer.resource]
    tolerated = {problem for peer in peers for problem in invalid_fields(peer)}
    if peers and (new_problems := [problem for problem in problems if problem not in tolerated]):
        application.refusal = RenderError(new_problems[0], SyncErrorCode.INVALID_SPEC)


def _conclude(checkout: Checkout, application: RenderedApplication) -> None:
    """Run the checks that need the whole revision."""
    if application.error and not _is_proven(checkout, application, application.error):
        application.error.sync_error = None
    try:
        with reading_repository():
            check_dependencies(checkout, application)
    except RenderError as error:
        if error.sync_error:
            application.refusal = application.refusal or error
        else:
            application.doubts[f"spec.dependsOn: {error.message}"] = None
    application.state = render_state(checkout, application)


def _is_proven(checkout: Checkout, application: RenderedApplication, error: RenderError) -> bool:
    """Return whether a failure cannot be due to something that only the deploy tool has."""
    if None in application.doubts.values():
        return False
    if error.sync_error not in (SyncErrorCode.BUILD_FAILED, SyncErrorCode.PATH_NOT_FOUND):
        return True
    return not (application.assumptions or (checkout.root / ".gitmodules").exists())


def _render_argument(checkout: Checkout, argument: str) -> list[Document]:
    path = inside(checkout.root, checkout.root, argument)
    rules = SourceIgnore(checkout.root)
    has_filter = rules.has_patterns and not rules.ignores(path)
    documents = _render_path(checkout, path, lambda file: has_filter and rules.ignores(file))
    return in_namespace(documents, checkout.options.namespace)


def _render_path(checkout: Checkout, path: Path, is_ignored: Callable[[Path], bool]) -> list[Document]:
    if (path / "Chart.yaml").is_file():
        return _render_chart(checkout, path)
    if (kustomization := kustomization_in(path)) and not is_ignored(kustomization):
        return list(parse(build(checkout.programs, checkout.root, path, {})))
    if path.is_dir() and path != checkout.options.output:
        entries = (entry for entry in sorted(path.iterdir()) if not entry.name.startswith("."))
        return [document for entry in entries for document in _render_path(checkout, entry, is_ignored)]
    if path.is_file() and path.suffix.lower() in (".yaml", ".yml", ".json") and not is_ignored(path):
        return list(parse(read_text(path), is_manifest=False))
    return []


def _render_chart(checkout: Checkout, chart: Path) -> list[Document]:
    options = checkout.options
    files = [inside(checkout.root, checkout.root, name) for name in options.values_files]
    flags = [f"--set={value}" for value in options.set_values]
    flags += [f"--set-string={value}" for value in options.set_strings]
    release = ChartRelease(
        root=checkout.root,
        chart=chart,
        name=options.release or (options.root / chart.relative_to(checkout.root)).name,
        namespace=options.namespace,
        values=[read_text(file) for file in files if file.exists() or not checkout.is_deployed],
        flags=flags,
        is_upgrade=options.base is not None and (options.base / chart.relative_to(checkout.root)).is_dir(),
    )
    return template(checkout.programs, release)
