"""Checks for the parts of a scheduler configuration that are not simulated."""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import DEFAULT_SCHEDULER
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration, load_configuration
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.plugins.registry import IN_TREE
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Prominence, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import ClusterInput, CreatedPods
from kschedctl.diagnosis.findings.wording import NEW_SNAPSHOT, agreeing, listed
from kschedctl.objects.text.phrases import format_names
from kschedctl.products.platforms import FARGATE_SCHEDULER, PLATFORM_BY_SCHEDULER
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage

EXTENDERS_NOT_CALLED = register(
    "extenders-not-called",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Extenders are configured but were not called.",
    "extenders were not called",
    "Run this again with --allow-extenders, on a machine that reaches them",
    excuse=Excuse.SHARED,
)
BIND_NOT_CALLED = register(
    "extender-bind-not-called",
    Stage.SCHEDULE,
    Weight.NOTE,
    "The extender that binds pods was not asked to.",
    prominence=Prominence.BACKGROUND,
)
PLUGINS_IGNORED = register(
    "plugins-ignored",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "Unknown plugins in the scheduler configuration were ignored.",
    "some plugins were ignored",
    "Check in the documentation of each plugin whether it can reject these pods",
    excuse=Excuse.SHARED,
)
ANNOTATIONS_DROPPED = register(
    "annotations-dropped",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "A plugin or extender may read annotations that the snapshot dropped.",
    "the snapshot lacks annotations",
    "Take a new snapshot that keeps them",
    excuse=Excuse.SHARED,
)
PLATFORM_SCHEDULER = register(
    "platform-scheduler", Stage.SCHEDULE, Weight.NOTE, "A managed platform's scheduler is approximated."
)
UNKNOWN_SCHEDULER = register(
    "unknown-scheduler",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "No profile matches a pod's `schedulerName`, so `check` cannot evaluate its workload. A note in other commands.",
    "another scheduler decides for {}",
    "If that scheduler is a kube-scheduler, pass its configuration with --scheduler-config",
    excuse=Excuse.SHARED,
)


@runs_on(ClusterInput)
def skipped_parts(cluster: ClusterInput) -> Iterator[Finding]:
    """Report the extenders and plugins that did not run."""
    extenders = cluster.scheduler.extenders
    bind_url = next((extender.url_prefix for extender in extenders if extender.bind_verb), None)
    if cluster.calls_extenders and bind_url is not None:
        yield BIND_NOT_CALLED.finding(f"extender {bind_url} was not called to bind the pod; a real binding could fail")
    if extenders and not cluster.calls_extenders:
        urls = ", ".join(extender.url_prefix for extender in extenders)
        subject = f"extenders {urls} are" if len(extenders) > 1 else f"extender {urls} is"
        yield EXTENDERS_NOT_CALLED.finding(
            f"{subject} configured but not called", evidence=["An extender can reject nodes."]
        )
    if ignored_plugin_names := cluster.scheduler.ignored_plugins:
        yield PLUGINS_IGNORED.finding(
            f"this result ignores the unknown scheduler {agreeing(ignored_plugin_names, 'plugin', 'plugins')} "
            f"{listed(ignored_plugin_names)}"
        )


@runs_on(ClusterInput)
def dropped_annotations(cluster: ClusterInput) -> Iterator[Finding]:
    """Yield a finding per affected plugin. One that declares no `PluginSpec.annotations` may read any."""
    kept_pattern_lists = [header.kept_annotations for header in cluster.headers if header.is_reduced]
    if not kept_pattern_lists:
        return
    from kschedctl.sources.applied.kept_annotations import ALL_ANNOTATIONS, is_kept_annotation

    def is_dropped(annotation_key: str) -> bool:
        return not all(is_kept_annotation(annotation_key, patterns) for patterns in kept_pattern_lists)

    for plugin_spec in _custom_plugins(cluster.scheduler):
        if plugin_spec.annotations is None and is_dropped(ALL_ANNOTATIONS):
            yield _dropped_annotation_finding(
                f"plugin {plugin_spec.name} may read", [ALL_ANNOTATIONS], ", or declare PluginSpec.annotations"
            )
        elif annotation_keys := list(filter(is_dropped, plugin_spec.annotations or ())):
            yield _dropped_annotation_finding(f"plugin {plugin_spec.name} reads", annotation_keys)
    if cluster.calls_extenders and cluster.scheduler.extenders and is_dropped(ALL_ANNOTATIONS):
        yield _dropped_annotation_finding("extenders may read", [ALL_ANNOTATIONS])


def _custom_plugins(configuration: SchedulerConfiguration) -> Iterator[PluginSpec]:
    for name, plugin in configuration.registry.items():
        if plugin is not IN_TREE.get(name) and any(profile.enabled_points(name) for profile in configuration.profiles):
            yield plugin.spec


def _dropped_annotation_finding(reader_phrase: str, annotation_keys: Sequence[str], alternative: str = "") -> Finding:
    keep_flags = " ".join(f"--keep-annotation {shlex.quote(annotation_key)}" for annotation_key in annotation_keys)
    return ANNOTATIONS_DROPPED.finding(
        f"{reader_phrase} annotations that the snapshot dropped",
        next_step=f"{ANNOTATIONS_DROPPED.next_step}{alternative}",
        commands=[f"{NEW_SNAPSHOT} {keep_flags}"],
    )


@runs_on(CreatedPods)
def scheduler_names(created: CreatedPods) -> Iterator[Finding]:
    """Report each scheduler name whose profile is approximated or missing."""
    first_pods = {record.pod.spec.scheduler_name: record for record in reversed(created.pods)}
    for scheduler_name, pod_record in first_pods.items():
        if scheduler_name == FARGATE_SCHEDULER and pod_record.pod.node_name:
            yield PLATFORM_SCHEDULER.finding(
                "each Fargate pod gets its own node; Fargate profiles and AWS quotas are not checked"
            )
        elif scheduler_name in created.session.scheduler_names:
            if scheduler_name in PLATFORM_BY_SCHEDULER:
                yield PLATFORM_SCHEDULER.finding(
                    f"scores are approximate: the configuration of {scheduler_name} is not published"
                )
        elif not pod_record.pod.node_name:
            yield UNKNOWN_SCHEDULER.finding(
                f"there is no profile for schedulerName {scheduler_name}, so its decision is unknown",
                evidence=[
                    f"If it used default-scheduler, {pod_record.full_name} "
                    f"{_default_scheduler_verdict(pod_record, created.session)}.",
                    "--scheduler-config adds profiles.",
                ],
                weight=Weight.NOTE,  # such a pod never counts as scheduled, so it cannot cause a false pass
            )


def _default_scheduler_verdict(pod_record: PodRecord, session: Session) -> str:
    cluster = session.cluster
    configuration = session.scheduler.configuration
    defaults = load_configuration(None, configuration.version, configuration.gates, configuration.registry)
    undo_mark = cluster.mark()
    try:
        cluster.drop_nomination(pod_record.id)
        trial_spec = replace(pod_record.pod.spec, scheduler_name=DEFAULT_SCHEDULER)
        trial_pod = cluster.add_pod(replace(pod_record.pod, spec=trial_spec))
        decision = Scheduler(defaults, SchedulingOptions(preemption=False)).decide(trial_pod, cluster)
        if decision.feasible is None or not len(decision.feasible):
            return f"would be unschedulable ({(decision.event or decision.message).rstrip('. ')})"
        return f"would fit on {format_names([cluster.nodes.names[row] for row in decision.feasible.tolist()])}"
    finally:
        cluster.undo_to(undo_mark)
