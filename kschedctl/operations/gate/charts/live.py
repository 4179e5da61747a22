"""Plan a chart with what Helm reads in the live cluster."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence
from functools import cached_property

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.checks.charts import HELM_REFUSES
from kschedctl.diagnosis.findings.checks.deployed_charts import HISTORY_UNKNOWN
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.diagnosis.findings.wording import titles_of
from kschedctl.gitops.charts.client import HelmError
from kschedctl.gitops.charts.live_release import LiveRelease, is_refusal, lacks_kind
from kschedctl.gitops.charts.options import RESET_THEN_REUSE_VALUES, HelmCommand
from kschedctl.gitops.charts.package import ChartFiles
from kschedctl.gitops.charts.values import UserValues
from kschedctl.gitops.documents import Object
from kschedctl.objects.kinds import kind_of
from kschedctl.operations.gate.charts.offline import OfflinePlanner
from kschedctl.operations.gate.charts.plan import ChartPlan, Variant
from kschedctl.operations.gate.charts.target import ChartTarget
from kschedctl.operations.gate.charts.traces import is_created_without_deletion, rendered_objects
from kschedctl.sources.manifests.charts import HelmAction, HelmRun


class LivePlanner:
    """Finds the one way in which Helm applies a release.

    Attributes:
        action: What Helm does, given its history.
    """

    def __init__(self, target: ChartTarget, command: HelmCommand) -> None:
        self._target = target
        self._command = command
        self._release = LiveRelease(target.client, target.name, target.namespace)
        self._status = self._release.history[-1].status if self._release.history else ""
        is_installed = self._status not in ("", "uninstalled")
        self.action: HelmAction = "upgrade" if is_installed else "install"

    def manifests(self, values: UserValues) -> str:
        """Return what Helm would apply.

        Raises:
            HelmError: The chart cannot be rendered.
        """
        return self.plan(values).variants[0].manifests.content.decode()

    def plan(self, values: UserValues) -> ChartPlan:
        """Return the plan of a dry run. If the cluster refuses that, the rest of the answer is found offline."""
        run = self._target.run_of(self.action)
        options = self._target.client.options
        # A step that adds the first value must not end the reuse of the others.
        keeps_values = self._target.client.values.is_empty and not values.is_empty
        findings = list(self._history_findings())
        try:
            dry_run = self._release.dry_run(run, values, options.reuse_flag or RESET_THEN_REUSE_VALUES * keeps_values)
        except HelmError as error:
            if not (findings or is_refusal(error)):
                raise
            if not (findings or (lacks_kind(error) and self._installed_crds(values))):
                findings.append(_failed_dry_run(error))
            plan = OfflinePlanner(self._target, values).plan_of(self.action)
            return ChartPlan(plan.variants, [*findings, *plan.findings])
        manifests = self._release.manifests(dry_run, self._installed_crds(values))
        rendered = rendered_objects(manifests, run.namespace)
        if dry_run.apply_method and self._command.is_server_side is None:
            run = replace(run, is_server_side=dry_run.apply_method == "ssa")
        hook_existence = self._hook_existence(run, rendered)
        findings += _unread_hook_findings([key for key, exists in hook_existence.items() if exists is None])
        chart = self._target.rendered(self.action, manifests)
        chart.run = replace(
            run,
            record=run.record and replace(run.record, revision_count=len(self._release.history)),
            has_passed_dry_run=True,
            existing_hooks=frozenset(key for key, exists in hook_existence.items() if exists),
        )
        if self.action == "install":
            return ChartPlan([Variant(chart)], findings)
        chart.stored = self._stored_manifest.encode()
        stored = rendered_objects(self._stored_manifest, run.namespace).keys()
        hooks = [key for key in self._target.traces.turned_into_hooks(rendered) if key in stored]
        findings += self._target.hook_findings(hooks)
        return ChartPlan([Variant(chart, self._target.traces.live_objects(stored - rendered.keys()))], findings)

    def _installed_crds(self, values: UserValues) -> ChartFiles:
        if self.action == "upgrade":
            return {}
        return self._target.client.installed_crds(values, self._target.capabilities.version)

    def _hook_existence(self, run: HelmRun, rendered: dict[WorkloadKey, Object]) -> dict[WorkloadKey, bool | None]:
        """Look up the hooks that Helm fails to create if they exist. A dry run skips hooks."""
        if run.is_server_side:
            return {}
        return {
            key: self._release.exists(str(obj["apiVersion"]), key.kind, key.namespace or run.namespace, key.name)
            for key, obj in rendered.items()
            if is_created_without_deletion(obj, run) and not kind_of(str(obj["apiVersion"]), key.kind)
        }

    @cached_property
    def _stored_manifest(self) -> str:
        manifest = self._release.stored_manifest()
        self._target.client.show_names_in(manifest)
        return manifest

    def _history_findings(self) -> Iterator[Finding]:
        title = self._target.title
        if self._command.action == "install":
            if self._status:
                yield self._target.name_in_use()
        elif self.action == "install" and not self._command.may_install:
            text = f"helm upgrade fails, because {title} is not installed in namespace {self._target.namespace}"
            yield HELM_REFUSES.finding(text, next_step="Check the name and the namespace, or add --install")
        elif self._status.startswith("pending") or self._status == "uninstalling":
            yield HELM_REFUSES.finding(
                f"helm upgrade fails, because the last revision of {title} is {self._status}",
                next_step="Wait for that operation. If it was interrupted, roll the release back",
                commands=[shlex.join(["helm", "history", self._target.name, "-n", self._target.namespace])],
            )


def _unread_hook_findings(keys: Sequence[WorkloadKey]) -> Iterator[Finding]:
    if keys:
        yield HISTORY_UNKNOWN.finding(
            f"Helm cannot read the hook {titles_of(keys)}, and fails on it if it is left from an earlier run",
            keys,
            next_step="Add before-hook-creation to its helm.sh/hook-delete-policy",
        )


def _failed_dry_run(error: HelmError) -> Finding:
    if not error.withheld_because:
        return HELM_REFUSES.finding("Helm's dry run fails", evidence=[f"The error is: {error.quotation}."])
    return HELM_REFUSES.finding(
        "Helm's dry run fails",
        evidence=[f"Its error may quote a secret and is not shown, because {error.withheld_because}."],
        next_step="Run the dry run yourself, with any --set flags, and correct what the error names",
        commands=[error.command],
    )
