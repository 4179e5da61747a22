"""Checks for HelmReleases, Kustomizations and Applications whose real manifests may not be in the input."""

from __future__ import annotations

import re
import shlex
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import PurePosixPath
from string import Formatter
from typing import Any, Final

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects
from kschedctl.diagnosis.findings.wording import title_of, titles_of
from kschedctl.objects.text.phrases import as_sentence
from kschedctl.products.bundles import BundleKind, bundle_kind
from kschedctl.products.sync_errors import KUBE_VERSION, NEXT_STEPS, REASON, RENDERED, SYNC_ERROR, RenderGap
from kschedctl.simulation.stages import Stage
from kschedctl.sources.files.content import KUSTOMIZE_PREFIX
from kschedctl.sources.parsing.provenance import SkippedObject
from kschedctl.sources.parsing.untyped_data import mapping_at

NOT_RENDERED = register(
    "not-rendered",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A HelmRelease, Flux Kustomization or Argo CD Application is in the manifests, but its rendered objects are not.",
    "the objects of {} are not in the input",
    "Render them, and pass the result with -f",
    excuse=Excuse.SHARED,
)
SYNC_FAILS = register(
    "sync-fails",
    Stage.APPLY,
    Weight.BLOCKER,
    "`kschedctl render` found that Argo CD or Flux would refuse an application. The message has the code of "
    "the sync error.",
    "{} cannot be synced",
    "Correct what the error names, and render the application again",
    is_about_contents=True,
    excuse=Excuse.SHARED,
)
RENDER_VERSION = register(
    "render-version",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A chart reads `.Capabilities`, and `kschedctl render` gave it another minor version than the cluster's.",
    "a chart was rendered for another Kubernetes version",
    "Pass the cluster's version to kschedctl render with --kube-version",
)
_RENDER_STEP: Final = "Render this application with its own tool, and add the output with -f"
_GAP_WORDS: Final[Mapping[str, tuple[str, str]]] = {
    RenderGap.FAILED: ("could not be rendered, so its pods are not counted", _RENDER_STEP),
    RenderGap.PARTIAL: ("was rendered only in part, so some of its objects are not counted", _RENDER_STEP),
    RenderGap.DOUBTFUL: (
        "was rendered, but may not sync as simulated",
        "Correct that in the repository, or check in the cluster that it works as written",
    ),
}
"""What to say of an uncertain application, and the next step."""


@runs_on(AppliedObjects)
def unrendered_bundles(manifests: AppliedObjects) -> Iterator[Finding]:
    """Report, kind by kind, the resources whose pods are not counted because nothing was rendered from them."""
    bundles_by_kind: dict[str, list[_Bundle]] = defaultdict(list)
    rendered_objects = None
    for skipped in manifests.release.skipped_objects:
        row = bundle_kind(skipped.api_version, skipped.kind)
        if row is None or skipped.is_unchanged or mapping_at(skipped.data, "spec").get("suspend"):
            continue
        rendered_objects = rendered_objects or _RenderedObjects(manifests.release)
        bundle = _Bundle(row, skipped)
        annotations = mapping_at(mapping_at(skipped.data, "metadata"), "annotations")
        if SYNC_ERROR in annotations or RENDERED in annotations:
            yield from _renderer_findings(bundle, annotations)
        elif not rendered_objects.include(bundle):
            bundles_by_kind[row.kind].append(bundle)
    for bundles in bundles_by_kind.values():
        first = bundles[0]
        keys = [bundle.key for bundle in bundles]
        step, commands = _render_step(first, is_only=len(keys) == 1)
        yield NOT_RENDERED.finding(
            f"the manifests of {titles_of(keys)} are not rendered, so their pods are not counted",
            keys,
            next_step=step,
            commands=commands,
            place=first.skipped.place,
        )


@runs_on(AppliedObjects)
def charts_rendered_for_another_version(manifests: AppliedObjects) -> Iterator[Finding]:
    """Compare the versions that `kschedctl render` has recorded with the cluster's, if that is known."""
    if not manifests.cluster.has_version:
        return
    release = manifests.release
    annotations = [mapping_at(skipped.data, "metadata", "annotations") for skipped in release.skipped_objects]
    annotations += (obj.metadata.annotations for obj in (release.raw_input.objects if release.raw_input else ()))
    rendered_minors = {_minor_of(str(each[KUBE_VERSION])) for each in annotations if KUBE_VERSION in each}
    version = manifests.cluster.scheduler.version
    cluster_minor = _minor_of(version.asked or version.minor)
    for minor in sorted(rendered_minors - {cluster_minor}):
        yield RENDER_VERSION.finding(
            f"a chart that reads .Capabilities was rendered for Kubernetes {minor}, not {cluster_minor}",
            next_step=f"Run kschedctl render again with --kube-version {cluster_minor}.0",
        )


def _minor_of(version: str) -> str:
    match = re.search(r"(?<!\d)\d+\.\d+", version)
    return match[0] if match else "unknown"


def _render_step(bundle: _Bundle, *, is_only: bool) -> tuple[str, list[str]]:
    """Return the advice and its commands. `kschedctl render` needs a file, which piped manifests lack."""
    file = (bundle.skipped.place.file or "stdin").removeprefix(KUSTOMIZE_PREFIX)
    command = bundle.text(bundle.row.commands, quote=shlex.quote)
    if file == "stdin" or file.startswith(("/dev/", "/proc/")):
        return f"Render {'them' if is_only else 'the first'} with {command}, and add the output with -f", []
    tool = " ".join(command.split()[:2])
    return (
        f"Render them in their Git checkout, and pass -f ../rendered/head in place of {file}. "
        f"Or add the output of {tool} with -f",
        [shlex.join(["kschedctl", "render", file, "--output", "../rendered"])],
    )


def _renderer_findings(bundle: _Bundle, annotations: Mapping[str, Any]) -> Iterator[Finding]:
    """Report the outcome that `kschedctl render` has recorded on a resource."""
    keys = [bundle.key]
    place = bundle.skipped.place
    reason = annotations.get(REASON)
    title = title_of(bundle.key)
    evidence = [as_sentence(f"Rendering it reports: {reason}")] if reason else []
    if SYNC_ERROR in annotations:
        code, _, step = str(annotations[SYNC_ERROR]).partition("\n")
        yield SYNC_FAILS.finding(
            f"{title} cannot be synced ({code})",
            keys,
            evidence=evidence,
            place=place,
            next_step=NEXT_STEPS.get(code, step),
        )
    elif annotations[RENDERED] != "true":
        gap = str(annotations[RENDERED]).partition(",")[0]
        predicate, step = _GAP_WORDS.get(gap, _GAP_WORDS[RenderGap.FAILED])
        text = f"{title} {predicate}"
        yield NOT_RENDERED.finding(text, keys, evidence=evidence, place=place, next_step=step)
    elif reason:
        yield NOT_RENDERED.finding(
            f"{title} was rendered under an assumption", keys, evidence=evidence, weight=Weight.NOTE, place=place
        )


class _Bundle:
    def __init__(self, row: BundleKind, skipped: SkippedObject) -> None:
        self.row = row
        self.skipped = skipped
        self._fields = dict(skipped.data)
        self._fields |= {"release": self.text(row.release_names), "namespace": self.text(row.namespaces)}
        self.namespace = self._fields["namespace"]
        self.key = WorkloadKey(row.kind, self.text(["{metadata[namespace]}"]), self.text(["{metadata[name]}"]))

    def text(self, templates: Iterable[str], quote: Callable[[str], str] = str) -> str:
        """Fill in the first template whose fields are all set."""
        for template in templates:
            parts = [(text, name and self._field(name)) for text, name, _, _ in Formatter().parse(template)]
            if all(value != "" for _, value in parts):
                return "".join(text + (quote(value) if value else "") for text, value in parts)
        return ""

    def _field(self, name: str) -> str:
        *parents, last = name.replace("]", "").split("[")
        mapping: Mapping[str, Any] = self._fields
        for parent in parents:
            mapping = mapping_at(mapping, parent)
        return str(mapping.get(last) or "")


class _RenderedObjects:
    """The labels, annotations and files of the manifests."""

    def __init__(self, release: ManifestSet) -> None:
        self._by_sign: dict[tuple[str, str], list[tuple[Mapping[str, Any], object, SkippedObject | None]]] = {}
        # As written: a chart often leaves the namespace to its installer.
        for obj in release.raw_input.objects if release.raw_input else ():
            self._add({**obj.metadata.labels, **obj.metadata.annotations}, obj.metadata.namespace, None)
        for skipped in release.skipped_objects:
            metadata = mapping_at(skipped.data, "metadata")
            signs = {**mapping_at(metadata, "labels"), **mapping_at(metadata, "annotations")}
            self._add(signs, metadata.get("namespace"), skipped)
        places = (*release.source_locations, *(skipped.place for skipped in release.skipped_objects))
        files = {(place.file or "").removeprefix(KUSTOMIZE_PREFIX) for place in places}
        self._paths = {f"/{PurePosixPath(file)}/" for file in files}

    def _add(self, signs: Mapping[str, Any], namespace: object, skipped: SkippedObject | None) -> None:
        for key, value in signs.items():
            if isinstance(value, str):
                sign = key, "".join(value.partition(":")[:2])
                self._by_sign.setdefault(sign, []).append((signs, namespace, skipped))

    def include(self, bundle: _Bundle) -> bool:
        """Return whether some object comes from a bundle."""
        for sign in bundle.row.signs:
            first_pair, *other_pairs = ((key, bundle.text([value])) for key, value in sign.items())
            for signs, namespace, skipped in self._by_sign.get(first_pair, ()):
                is_elsewhere = bool(namespace and bundle.namespace) and namespace != bundle.namespace
                is_other = skipped is not bundle.skipped
                if is_other and not is_elsewhere and all(signs.get(key) == value for key, value in other_pairs):
                    return True
        directory = PurePosixPath(bundle.text([bundle.row.directory]).lstrip("/"))
        return (
            bool(directory.parts)
            and not bundle.text(bundle.row.transforms)
            and any(f"/{directory}/" in path for path in self._paths)
        )
