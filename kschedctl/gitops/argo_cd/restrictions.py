"""What Argo CD does not allow an Application, although its sources render.

An AppProject limits repositories, namespaces and kinds (app_project_types.go), an object needs a namespace
(controller/state.go), and Kustomize gets only the flags in the ConfigMap argocd-cm (util/kustomize/kustomize.go).
"""

from __future__ import annotations

from collections.abc import Iterator
from fnmatch import fnmatchcase

from kschedctl.gitops.argo_cd.source_repos import credential_urls, may_extend_projects, permits_repository
from kschedctl.gitops.argo_cd.sources import glob_matches
from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import CLUSTER_SCOPED, Object, get, key_of, objects_in, short_name, strings_in
from kschedctl.gitops.failures import RenderError
from kschedctl.objects.kinds import is_known_namespaced
from kschedctl.products.sync_errors import SyncErrorCode


def application_problems(checkout: Checkout, application: RenderedApplication) -> Iterator[RenderError]:
    """Yield why an Application does not sync. A problem without a `sync_error` is only a doubt."""
    for obj in objects_in(application.documents):
        if _is_namespaced(obj) and not get(obj, "metadata.namespace"):
            yield RenderError(f"{short_name(obj)} has no namespace", SyncErrorCode.NAMESPACE_MISSING)
    yield from _undefined_references(application)
    yield from _project_problems(checkout, application)
    yield from _missing_build_options(checkout, application)
    for file_name in application.data_files:
        yield RenderError(
            f"Argo CD may fail on {file_name}, which is JSON but no manifest; add it to directory.exclude"
        )


def _undefined_references(application: RenderedApplication) -> Iterator[RenderError]:
    """Follow resolveReferencedSources in repository.go, which needs no files and ignores ignoreMissingValueFiles."""
    name = key_of(application.resource)[3]
    sources = get(application.resource, "spec.sources", [])
    references = {f"${source['ref']}" for source in sources if source.get("ref") and not source.get("chart")}
    for source in sources:
        parameter_paths = [get(parameter, "path", "") for parameter in get(source, "helm.fileParameters", [])]
        for path in (*get(source, "helm.valueFiles", []), *parameter_paths):
            variable = path.partition("/")[0]
            if variable.startswith("$") and variable not in references:
                message = (
                    f"{name} reads a file from {variable}, but no Git source in spec.sources has ref: {variable[1:]}"
                )
                yield RenderError(message, SyncErrorCode.INVALID_SPEC)


def _project_problems(checkout: Checkout, application: RenderedApplication) -> Iterator[RenderError]:
    name = str(get(application.resource, "spec.project", "default"))
    if project := _find_project(checkout, name):
        for subject in _forbidden(get(project, "spec", {}), application):
            message = f"AppProject {name} does not permit {subject} for Application {key_of(application.resource)[3]}"
            yield RenderError(message, SyncErrorCode.NOT_PERMITTED)
        yield from _forbidden_repositories(checkout, project, application)
        yield from _withheld_credentials(checkout, project, application)
    elif name == "default":  # Argo CD creates it
        return
    elif checkout.previous and _find_project(checkout.previous, name):
        yield RenderError(f"this change removes AppProject {name}, which it needs")
    elif checkout.is_deployed or checkout.objects_of_kind("AppProject"):
        yield RenderError(f"AppProject {name} is not among those of the repository")


def _forbidden_repositories(
    checkout: Checkout, project: Object, application: RenderedApplication
) -> Iterator[RenderError]:
    """Yield the URLs that a project lacks. No Application is named: if one uses a URL in the base, all of them can."""
    for source in get(application.resource, "spec.sources") or [get(application.resource, "spec.source")]:
        url = get(source, "repoURL")
        if url and not permits_repository(get(project, "spec.sourceRepos", []), url):
            message = f"spec.sourceRepos of AppProject {key_of(project)[3]} does not permit {url}"
            yield RenderError(message, None if may_extend_projects(checkout) else SyncErrorCode.NOT_PERMITTED)


def _withheld_credentials(
    checkout: Checkout, project: Object, application: RenderedApplication
) -> Iterator[RenderError]:
    """Follow GetPermittedRepos. Argo CD downloads a dependency from any URL, but only with permitted credentials."""
    for url in application.dependency_urls:
        secret_urls = credential_urls(checkout, url)
        patterns = get(project, "spec.sourceRepos", [])
        if secret_urls and not any(permits_repository(patterns, secret_url) for secret_url in secret_urls):
            yield RenderError(
                f"spec.sourceRepos of AppProject {key_of(project)[3]} does not permit {secret_urls[0]}, so Argo CD "
                "downloads chart dependencies from there without credentials"
            )


def _find_project(checkout: Checkout, name: str) -> Object | None:
    return next((obj for obj in checkout.objects_named([name]) if obj["kind"] == "AppProject"), None)


def _forbidden(project: Object, application: RenderedApplication) -> Iterator[str]:
    """Name the namespaces and kinds of an Application that the spec of its project excludes."""
    destination = get(application.resource, "spec.destination", {})
    creates_namespace = "CreateNamespace=true" in get(application.resource, "spec.syncPolicy.syncOptions", [])
    namespaces = {str(get(destination, "namespace", ""))}
    for obj in objects_in(application.documents):
        if _is_namespaced(obj):
            namespaces.add(key_of(obj)[2])
        # Argo CD creates the destination only if it is missing, which the repository does not show.
        is_destination = key_of(obj) == ("", "Namespace", "", get(destination, "namespace"))
        if not (_permits_kind(project, obj) or (is_destination and creates_namespace)):
            yield f"the kind {obj['kind']}"
    for namespace in sorted(namespaces - {""}):
        if not _permits_namespace(project, destination, namespace):
            yield f"the namespace {namespace}"


def _permits_kind(project: Object, obj: Object) -> bool:
    """Follow IsGroupKindPermitted. A kind whose scope is not known needs to pass in only one of the two."""

    def is_in(list_name: str) -> bool:
        return any(_selects(entry, obj) for entry in get(project, list_name, []))

    is_listed = project.get("namespaceResourceWhitelist") is None or is_in("namespaceResourceWhitelist")
    in_namespace = is_listed and not is_in("namespaceResourceBlacklist")
    in_cluster = is_in("clusterResourceWhitelist") and not is_in("clusterResourceBlacklist")
    if _is_namespaced(obj):
        return in_namespace
    return in_cluster if CLUSTER_SCOPED.fullmatch(obj["kind"]) else in_namespace or in_cluster


def _selects(entry: Object, obj: Object) -> bool:
    group, kind, _, name = key_of(obj)
    is_kind = fnmatchcase(group, get(entry, "group", "")) and fnmatchcase(kind, get(entry, "kind", ""))
    return is_kind and fnmatchcase(name, get(entry, "name", "*"))


def _permits_namespace(project: Object, destination: Object, namespace: str) -> bool:
    """Follow isDestinationMatched: one entry must match, and none that starts with `!` may exclude the namespace."""
    cluster_field = "server" if destination.get("server") else "name"
    cluster = get(destination, cluster_field, "").rstrip("/")
    is_permitted = False
    for entry in get(project, "destinations", []):
        # Only Argo CD knows which name goes with which server.
        if not _matches(get(entry, cluster_field, "*").rstrip("/"), cluster):
            continue
        pattern = get(entry, "namespace", "")
        if _matches(pattern, namespace):
            is_permitted = True
        elif pattern.startswith("!"):
            return False
    return is_permitted


def _matches(pattern: str, text: str) -> bool:
    return not glob_matches(pattern[1:], text) if pattern.startswith("!") else glob_matches(pattern, text)


def _is_namespaced(obj: Object) -> bool:
    return is_known_namespaced(str(obj["apiVersion"]), str(obj["kind"]))


def _missing_build_options(checkout: Checkout, application: RenderedApplication) -> Iterator[RenderError]:
    if not application.build_options:
        return
    config_maps = [obj for obj in checkout.objects_named(["argocd-cm"]) if obj["kind"] == "ConfigMap"]
    # Without the ConfigMap, the options may be in the values of Argo CD's chart, or in its operator's resource.
    installers = [obj for kind in ("Application", "ArgoCD", "HelmRelease") for obj in checkout.objects_of_kind(kind)]
    settings = " ".join(strings_in(config_maps or installers))
    for option in sorted(application.build_options):
        if option.rpartition(" ")[2] not in settings:
            message = f"its kustomization builds only if kustomize.buildOptions in argocd-cm has {option}"
            yield RenderError(message, SyncErrorCode.BUILD_FAILED if config_maps else None)
