"""Ask Helm what only the cluster knows: a release's history, its stored manifest and a dry run. Nothing is changed."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from functools import cached_property
from typing import Any, Final

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import InputError
from kschedctl.gitops.charts.client import RENDER_FAILURE, ChartClient, HelmError
from kschedctl.gitops.charts.options import RESET_VALUES
from kschedctl.gitops.charts.package import ChartFiles, pack
from kschedctl.gitops.charts.values import UserValues, ValuesFile
from kschedctl.gitops.documents import Object, split_documents
from kschedctl.sources.manifests.charts import HelmRun

_UNKNOWN_KIND: Final = re.compile("no matches for kind|ensure CRDs are installed first")
_REFUSAL: Final = re.compile("cannot be imported|unable to build kubernetes objects|error validating|no matches for")
_UNSERVED_GROUP: Final = re.compile("could not find the requested resource")
_PROBE_CHART: Final = b"{apiVersion: v2, name: probe, version: 1.0.0}"
_MENTIONS_LOOKUP: Final = re.compile(r"\blookup\b")
_STATEMENT_OF_NAMES: Final = re.compile(
    r'\b[A-Z]\w+ "[-.:a-z0-9]+" in namespace "[-a-z0-9]*" exists and cannot be imported into the current release'
    r'|no matches for kind "[A-Z]\w+" in version "[-./a-z0-9]+"'
    r"|chart requires kubeVersion: [-<>=~^|,.x\d ]+ which is incompatible with Kubernetes v[\d.]+"
)
"""The parts of Helm's errors that have nothing but valid names and versions."""


class Revision(Struct, frozen=True):
    """An entry of `helm history`."""

    revision: int
    status: str


class _Hook(Struct, frozen=True):
    path: str = ""
    manifest: str = ""


class DryRun(Struct, frozen=True):
    """The release that a dry run prints.

    Attributes:
        manifest: Its objects, apart from hooks and `crds/`.
        hooks: All its hooks.
        config: The user's values, with those that are reused.
        apply_method: In Helm 4, `ssa` or `csa`.
    """

    manifest: str = ""
    hooks: list[_Hook] | None = None
    config: dict[str, Any] | None = None
    apply_method: str = ""


class LiveRelease:
    """A release in the cluster that Helm's environment selects."""

    def __init__(self, client: ChartClient, name: str, namespace: str) -> None:
        self._client = client
        self._target = [f"--namespace={namespace}", "--", name]
        self._dry_runs: dict[str, DryRun] = {}
        self._existence: dict[tuple[str, ...], bool | None] = {}
        self._deployed_text = ""
        try:
            output = self._read("history", "--output=json")
        except HelmError as error:
            if "release: not found" not in error.output:
                raise
            output = "[]"
        self.history = sorted(_decoded(output, list[Revision]), key=lambda entry: entry.revision)

    def stored_manifest(self) -> str:
        """Return the manifest that an upgrade starts from: that of the last deployed revision, or else of the last."""
        return self._read("get", "manifest", self._revision_flag)

    @property
    def _revision_flag(self) -> str:
        deployed = [entry for entry in self.history if entry.status == "deployed"] or self.history
        return f"--revision={deployed[-1].revision}"

    def dry_run(self, run: HelmRun, values: UserValues, reuse_flag: str) -> DryRun:
        """Let Helm render the release in the cluster.

        Raises:
            HelmError: It fails.
        """
        flags = [f"--namespace={run.namespace}", "--dry-run=server", "--output=json"]
        flags += ["--take-ownership"] if run.takes_ownership else []
        flags += [reuse_flag] if reuse_flag and run.action == "upgrade" else []
        flags += ["--replace"] if self.history and run.action == "install" else []
        if (key := repr((flags, values))) not in self._dry_runs:
            try:
                output = self._client.render([run.action, run.name], flags, values, self._client.package)
            except HelmError as error:
                output, has_failed = error.output, True
            else:
                has_failed = False
            if has_failed:  # outside of the handler, so that no traceback has the first error
                raise self._safe_error(output, run, values, flags)
            self._dry_runs[key] = _decoded(output, DryRun)
            self._client.mask.add_values(self._dry_runs[key].config)
        return self._dry_runs[key]

    def _safe_error(self, output: str, run: HelmRun, values: UserValues, flags: Sequence[str]) -> HelmError:
        """Return the error of a dry run, which can also hold the release's values and the results of lookups."""
        client = self._client
        deployed = self._deployed_values if run.action == "upgrade" else {}
        if client.mask.unread:
            reason = client.mask.unread[0]
        elif deployed is None:
            reason = "Helm cannot read the values of the release"
        elif self._may_hold_lookup(output, run, values, deployed):
            reason = "the chart looks up live objects"
        else:
            return client.quoted_error(RENDER_FAILURE, output)
        if statement := _STATEMENT_OF_NAMES.search(output):
            error = client.quoted_error(RENDER_FAILURE, statement[0])
            error.output = output
            return error
        shown_flags = (flag for flag in flags if flag != "--output=json")
        return client.withheld_error(output, reason, [run.action, run.name, client.name, *shown_flags])

    @cached_property
    def _deployed_values(self) -> Object | None:
        """The user's values of the revision that an upgrade starts from, if they can be read. They are masked."""
        command = ("get", "values", self._revision_flag, "--output=json")
        try:
            values = _decoded(self._read(*command), Object | None) or {}
            with_defaults = _decoded(self._read(*command, "--all"), Object | None)  # --reuse-values keeps them too
        except InputError:
            return None
        self._client.mask.add_values(values)
        self._client.mask.add_defaults(with_defaults)
        self._deployed_text = json.dumps([values, with_defaults])
        return dict(values)

    def _may_hold_lookup(self, output: str, run: HelmRun, values: UserValues, deployed: Object) -> bool:
        """Only Helm sees what a `lookup` finds. An error is free of that if it is the same offline."""
        client = self._client
        if not _MENTIONS_LOOKUP.search(client.code + self._deployed_text):
            return False
        flag = client.options.reuse_flag
        if flag != RESET_VALUES and (flag or client.values.is_empty):
            values = replace(values, files=(ValuesFile("deployed", json.dumps(deployed).encode()), *values.files))
        flags = [f"--namespace={run.namespace}", *(["--is-upgrade"] if run.action == "upgrade" else [])]
        try:
            client.render(["template", run.name], flags, values, client.package)
        except HelmError as offline_error:
            return client.message_in(offline_error.output) != client.message_in(output)
        return True

    def manifests(self, dry_run: DryRun, crds: ChartFiles) -> str:
        """Return the objects of a dry run and some files of `crds/`, as `helm template` prints them."""
        flags = self._client.options.render_flags
        sources = [
            (f"{self._client.metadata.get('name')}/{path}", document)
            for path, content in crds.items()
            for document in split_documents(content.decode(errors="replace"))
        ]
        sources += [] if "--no-hooks" in flags else [(hook.path, hook.manifest) for hook in dry_run.hooks or ()]
        return dry_run.manifest + "".join(f"\n---\n# Source: {path}\n{text}\n" for path, text in sources)

    def exists(self, api_version: str, kind: str, namespace: str, name: str) -> bool | None:
        """Return whether an object of any kind exists, or None if Helm cannot read it. Only that is printed."""
        key = (api_version, kind, namespace, name)
        if key not in self._existence:
            arguments = " ".join(json.dumps(text, ensure_ascii=False) for text in key)
            template = f"# exists: {{{{ not (empty (lookup {arguments})) }}}}"
            probe = pack({"Chart.yaml": _PROBE_CHART, "templates/probe.yaml": template.encode()})
            try:
                output = self._client.render_as_is(["template"], ["--dry-run=server"], UserValues(), probe)
            except HelmError as error:
                self._existence[key] = False if _UNSERVED_GROUP.search(error.output) else None
            else:
                self._existence[key] = "# exists: true" in output
        return self._existence[key]

    def _read(self, *command: str) -> str:
        with self._client.calling() as (programs, _):
            try:
                return self._client.run(programs, [*command, *self._target], "Helm cannot read the release")
            except HelmError as error:
                error.hint = "Helm must be allowed to list the Secrets of the namespace. Or pass a snapshot with -c."
                raise


def lacks_kind(error: HelmError) -> bool:
    """Return whether a dry run has failed on a kind that is not served. It does not install `crds/`."""
    return bool(_UNKNOWN_KIND.search(error.output))


def is_refusal(error: HelmError) -> bool:
    """Return whether a dry run has rendered the chart, and the cluster does not take the result."""
    return bool(_REFUSAL.search(error.output))


def _decoded(output: str, type_: Any) -> Any:
    try:
        return msgspec.json.decode(output, type=type_)
    except msgspec.DecodeError:
        raise InputError("cannot read the JSON that Helm has printed", hint="Use Helm 3.13 or later.") from None
