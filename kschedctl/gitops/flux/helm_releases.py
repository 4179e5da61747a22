"""Render HelmReleases, as helm-controller's internal/action and internal/postrender do."""

from __future__ import annotations

import hashlib
import json
from contextlib import suppress
from pathlib import Path

import yaml

from kschedctl.gitops.boundary import inside
from kschedctl.gitops.checkout import Checkout, RenderedApplication
from kschedctl.gitops.documents import (
    Document,
    Object,
    RepeatingObject,
    dump,
    get,
    in_namespace,
    load,
    merged,
    parse,
    short_name,
)
from kschedctl.gitops.failures import RenderError
from kschedctl.gitops.flux.kustomizations import mark_owner
from kschedctl.gitops.flux.references import controller_has, installed_controller_has, resolve, source_files
from kschedctl.gitops.flux.values import read_values, release_values
from kschedctl.gitops.helm import ChartRelease
from kschedctl.gitops.kustomize import build
from kschedctl.gitops.repository_files import read_text
from kschedctl.products.deploy_tools import HELM_TEST_EVENTS
from kschedctl.products.gitops_fields import HELM_CHART_FIELDS, INLINE_OCI_SOURCES, POST_RENDERED_HOOKS
from kschedctl.products.sync_errors import SyncErrorCode


def render_helm_release(checkout: Checkout, application: RenderedApplication) -> list[Document]:
    """Return the objects of the install or upgrade that helm-controller would run."""
    resource = application.resource
    spec = resource["spec"]
    if spec.get("kubeConfig"):  # another cluster
        return []
    values = release_values(checkout, application)
    root, chart, chart_spec = _chart(checkout, application)
    application.chart_name = _chart_name(root, chart)
    before = checkout.in_base(application.name)
    is_upgrade = checkout.is_deployed or bool(before and not is_reinstalled(before, application))
    action = get(spec, "upgrade" if is_upgrade else "install", {})
    release = ChartRelease(
        root=root,
        chart=chart,
        name=_release_name(resource),
        namespace=spec.get("targetNamespace") or application.namespace,
        values=[json.dumps(values, ensure_ascii=False)],
        flags=["--skip-tests=false", *(["--skip-schema-validation"] if action.get("disableSchemaValidation") else [])],
        defaults=_default_values(checkout, root, chart_spec),
        is_upgrade=is_upgrade,
    )
    documents = _post_rendered(checkout, resource, checkout.render_release(release))
    if get(spec, "test.enable") and not get(spec, "test.ignoreFailures") and any(map(_is_test, documents)):
        application.doubts["spec.test.enable runs test hooks, which are not simulated"] = None
    is_skipped = _hook_events if action.get("disableHooks") else _is_test
    documents = in_namespace([document for document in documents if not is_skipped(document)], release.namespace)
    if get(spec, "install.createNamespace"):
        documents += checkout.created_namespace(release.namespace, {}, {"helm.sh/resource-policy": "keep"}, documents)
    return documents


def is_reinstalled(before: RenderedApplication, after: RenderedApplication) -> bool:
    """Return whether helm-controller uninstalls a release before it installs it again (`ReleaseTargetChanged`)."""
    if after.resource["kind"] != "HelmRelease":
        return False
    has_other_chart = bool(before.chart_name and after.chart_name) and before.chart_name != after.chart_name
    is_in_place = get(after.resource, "spec.upgrade.chartNameChangeStrategy") == "InPlaceUpdate"
    return _release_target(before) != _release_target(after) or (has_other_chart and not is_in_place)


def _release_target(application: RenderedApplication) -> tuple[str, str, str]:
    resource = application.resource
    return (
        get(resource, "spec.storageNamespace", application.namespace),
        get(resource, "spec.targetNamespace", application.namespace),
        _release_name(resource),
    )


def _chart_name(root: Path, chart: Path) -> str:
    """Helm reports a missing or malformed Chart.yaml."""
    file = chart / "Chart.yaml"
    with suppress(yaml.YAMLError):
        return str(get(load(read_text(root, file)), "name", "")) if file.is_file() else ""
    return ""


def _release_name(resource: Object) -> str:
    parts = (get(resource, "spec.targetNamespace"), resource["metadata"]["name"])
    name = get(resource, "spec.releaseName") or "-".join(filter(None, parts))
    return name if len(name) <= 53 else f"{name[:40]}-{hashlib.sha256(name.encode()).hexdigest()[:12]}"


def _hook_events(document: Document) -> set[str]:
    return set(str(get(document, "metadata.annotations", {}).get("helm.sh/hook", "")).replace(",", " ").split())


def _is_test(document: Document) -> bool:
    events = _hook_events(document)
    return bool(events) and events.issubset(HELM_TEST_EVENTS)


def _post_rendered(checkout: Checkout, resource: Object, documents: list[Document]) -> list[Document]:
    default_strategy = "combined" if controller_has(checkout, POST_RENDERED_HOOKS) else "nohooks"
    strategy = get(resource, "spec.postRenderStrategy", default_strategy)
    if strategy == "combined":
        return _run_post_renderers(checkout, resource, documents)
    hooks = list(filter(_hook_events, documents))
    others = _run_post_renderers(checkout, resource, [obj for obj in documents if not _hook_events(obj)])
    return others + (_run_post_renderers(checkout, resource, hooks) if strategy == "separate" else hooks)


def _run_post_renderers(checkout: Checkout, resource: Object, documents: list[Document]) -> list[Document]:
    # The controller adds its labels with Kustomize, so this holds without any postRenderers.
    if repeating := next((obj for obj in documents if isinstance(obj, RepeatingObject)), None):
        reason = f"{short_name(repeating)} repeats a YAML key, which Flux's post-renderer refuses"
        raise RenderError(reason, SyncErrorCode.BUILD_FAILED)
    for renderer in get(resource, "spec.postRenderers", []) if documents else ():
        directory = checkout.programs.directory()
        (directory / "all.yaml").write_text(dump(documents), "utf-8")
        edits = {field: get(renderer, f"kustomize.{field}") for field in ("patches", "images")}
        documents = list(parse(build(checkout.programs, directory, directory, edits | {"resources": ["all.yaml"]})))
    mark_owner(documents, resource)
    return documents


def _chart(checkout: Checkout, application: RenderedApplication) -> tuple[Path, Path, Object]:
    """Return the repository, the directory and the spec of a HelmRelease's chart."""
    spec = application.resource["spec"]
    if bool(spec.get("chart")) == bool(spec.get("chartRef")):
        raise RenderError("exactly one of spec.chart and spec.chartRef must be set", SyncErrorCode.INVALID_SPEC)
    chart_spec = get(spec, "chart.spec", {})
    if get(spec, "chart.kind") == "OCIRepository":
        _check_inline_source(checkout, chart_spec)
        application.is_suspended |= bool(chart_spec.get("suspend"))
        chart = _pull_artifact(checkout, chart_spec, "spec.chart.spec")
        return chart, chart, {}
    if chart_spec.get("url"):
        raise RenderError("spec.chart.spec.url requires spec.chart.kind: OCIRepository", SyncErrorCode.INVALID_SPEC)
    reference = spec.get("chartRef") or chart_spec["sourceRef"]
    if reference["kind"] == "HelmChart":
        chart_spec = _source_spec(checkout, application, reference)
        reference = chart_spec["sourceRef"] | {"namespace": reference.get("namespace")}
    if reference["kind"] not in ("HelmRepository", "OCIRepository"):
        root = source_files(checkout, application, reference, chart_spec["chart"])
        if chart_spec["chart"].endswith(".tgz"):
            raise RenderError("a packaged chart in a Git repository is not supported")
        return root, checkout.require_directory(application, root, chart_spec["chart"]), chart_spec
    source = _source_spec(checkout, application, reference)
    if reference["kind"] == "HelmRepository":
        chart = checkout.programs.pull(source["url"], chart_spec["chart"], str(chart_spec.get("version", "")))
    else:
        chart = _pull_artifact(checkout, source, f"OCIRepository {reference['name']}")
    return chart, chart, chart_spec


def _check_inline_source(checkout: Checkout, source: Object) -> None:
    """Follow the validation rules of `HelmChartTemplate`, which allow the defaults of the other kind."""
    if installed_controller_has(checkout, INLINE_OCI_SOURCES) is False:
        raise RenderError("spec.chart.kind needs helm-controller 1.7", SyncErrorCode.INVALID_SPEC)
    if not source.get("url"):
        raise RenderError("spec.chart.spec.url is required for the kind OCIRepository", SyncErrorCode.INVALID_SPEC)
    defaults = {"version": "*", "reconcileStrategy": "ChartVersion"}
    for name in (*HELM_CHART_FIELDS, "reconcileStrategy"):
        if source.get(name) not in (None, defaults.get(name)):
            message = f"spec.chart.spec.{name} cannot be set for the kind OCIRepository"
            raise RenderError(message, SyncErrorCode.INVALID_SPEC)


def _pull_artifact(checkout: Checkout, source: Object, label: str) -> Path:
    """Return the chart that the spec of an OCIRepository names."""
    if get(source, "ref.semverFilter") or (get(source, "ref.digest") and not get(source, "ref.tag")):
        raise RenderError(f"{label}: only ref.tag and ref.semver are supported")
    return checkout.programs.pull(source["url"], "", str(get(source, "ref.semver") or get(source, "ref.tag", "")))


def _source_spec(checkout: Checkout, application: RenderedApplication, reference: Object) -> Object:
    if (source := resolve(checkout, application, reference)) is None:
        raise RenderError(f"{reference['kind']} {reference['name']} not found")
    return dict(source["spec"])


def _default_values(checkout: Checkout, root: Path, chart_spec: Object) -> Object | None:
    """Merge `valuesFiles`. source-controller replaces the chart's values.yaml with them."""
    if not chart_spec.get("valuesFiles"):
        return None
    values: Object = {}
    for name in chart_spec["valuesFiles"]:
        path = inside(root, root, name)
        checkout.programs.supply(root, [path])
        if path.is_file():
            values = merged(values, read_values(read_text(root, path), name))
        elif not chart_spec.get("ignoreMissingValuesFiles"):
            raise RenderError(f"values file {name} not found", SyncErrorCode.PATH_NOT_FOUND)
    return values
