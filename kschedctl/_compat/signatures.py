"""Released members and signatures of classes and functions that still exist.

When its module loads, a function in `OLD_CALLS` gets a wrapper that sends old calls to an adapter. That costs a check
per call, so do not list functions of the scheduling cycle. Prefer an optional parameter if the layers allow one.
"""

from collections.abc import Callable, Mapping
from typing import Any, Final

OLD_MEMBERS: Final = {
    "admission.existing_pods": {"ExistingPodAdmission.admit_candidate": "validation:admit_candidate"},
    "autoscaling.settings": {"AutoscalingSettings.has_failed": "is_in_failed_domain"},
    "causes.base": {"BlockCause.facts_after": "causes:facts_after"},
    "objects.quantity": {"Quantity.big": "is_big_decimal", "Quantity.saturated": "saturated_value"},
    "objects.upstream_bug": {"UpstreamBug.mended": "fixed_in", "UpstreamBug.text": "description"},
    "reports.blocked": {"DiagnosedReport.causes": "reports:causes"},
    "reports.cause.model": {
        "RootCause.as_blocked_cause": "reports:as_blocked_cause",
        "RootCause.precedes_capacity": "next_step_first",
    },
    "scheduler.cache.mutation.mutator": {"PodMutator.admit": "members:mutate_and_admit"},
    "scheduler.cache.resource_index": {"ResourceIndex.cell": "to_stored_amount"},
    "scheduler.cycle.decision": {
        "Decision.absent": "absent_nodes_status",
        "Decision.background": "plugin_tables",
        "Decision.by_extenders": "extender_result",
        "Decision.check_readable": "raise_if_stale",
        "Decision.details_of": "row_details",
        "Decision.failures_of": "row_failures",
        "Decision.made_up": "unknown_nodes",
        "Decision.makes_room": "nominated_by_preemption",
        "Decision.names": "node_names",
        "Decision.phase": "pre_filter_phase",
        "Decision.refusal_by_extender": "extender_rejection",
        "Decision.rejectors": "unschedulable_plugins",
        "Decision.status_of": "row_status",
        "Decision.takes_made_up": "selected_unknown_node",
        "Decision.with_": "updated",
    },
    "scheduler.framework.configuration.profile": {
        "Profile.args_of": "args_by_type",
        "Profile.points_of": "enabled_points",
    },
    "scheduler.framework.placement": {"GroupPostFilterResult.carry_out": "apply"},
    "scheduler.framework.status": {"Background.asked": "phase"},
    "simulation.records": {
        "Records.has_events": "members:has_events",
        "Records.now": "time.now",
        "Records.taken_at": "members:taken_at",
    },
    "sources.custom_workloads": {
        f"{owner}.held": "pod_templates" for owner in ("TemplateSource", "PodTemplateRule", "_BatchConventions")
    },
    "sources.operators.registry": {"Operator.held": "pod_templates"},
    "sources.operators.spark": {"SparkPods.held": "pod_templates"},
    "whatif.changes.object_changes": {"JsonPatch.patched": "members:patched"},
    "causes.volumes.claim_sources": {"ClaimSource.told": "label"},
    "causes.steps.candidate": {"CandidateStep.from_step": "causes:from_step"},
    "causes.steps.description": {"StepDescription.loss": "causes:loss"},
    "causes.steps.step": {"ChangeStep.substeps": "causes:substeps"},
    "advice.pod_trial": {"PodTrial.run": "pod_search:run"},
    "advice.patch_target": {"PatchTarget.commands": "advice:pod_commands"},
    "scheduler.cache.pod_table": {"PodRecord.klass": "pod_class", "PodTable.klass": "pod_class"},
    "scheduler.framework.configuration.plugin_args": {"PluginArgs.plugin": "framework:plugin_of_args"},
    "scheduler.framework.plugin": {"PluginContext.version": "gates.version"},
    "scheduler.framework.versions.version": {
        "Version.V1_34": "framework:V1_34",
        "Version.V1_36": "framework:V1_36",
        "Version.answers_for": "matches_cluster_version",
        "Version.points": "available_points",
        "Version.value": "minor",
    },
    "operations.cluster": {
        "Cluster.absent_kinds": "caveats:kinds_caveats",
        **{
            f"Cluster.{name}_caveats": f"caveats:{name}_caveats"
            for name in ("kinds", "pod", "refusal", "scheduler", "version")
        },
    },
    "scheduler.queue.event_loop": {"SchedulerRun.start": "members:start"},
    "scheduler.cycle.schedule_one": {
        "Scheduler.candidate_limits": "_policy.candidate_limits",
        "Scheduler.choose": "framework:choose",
        "Scheduler.sampling_target": "_policy.target",
    },
    "simulation.disruption_budgets": {
        "PdbState.charge": "members:charge",
        "PdbState.credit": "members:credit",
        "PdbState.rule": "members:rule",
        "DisruptionBudgets.lose": "members:lose",
        "DisruptionBudgets.recover": "members:recover",
    },
    "simulation.session": {
        "Session.enter": "add_candidate",
        "Session.enter_pending": "add_pending_candidate",
        "Session.entered": "added_pods",
        "Session.numbered": "members:numbered",
        "Session.scheduler_asking": "scheduler_for",
    },
    "simulation.api_state": {
        "ApiState.came_from": "members:came_from",
        "ApiState.created": "members:created",
        "ApiState.displace": "evict_pod",
        "ApiState.is_replaced_once_gone": "members:is_replaced_once_gone",
        "ApiState.origins": "members:origins",
        "ApiState.recreate": "members:recreate",
        "ApiState.renew_volume_claims": "members:renew_volume_claims",
    },
    "whatif.capacity.fill_cluster": {"FillRequest.asks": "wanted"},
    "whatif.risks.failure_tolerance": {"FailureTolerance.fatal": "members:fatal"},
    "whatif.evaluation.preemption_cascade": {"CascadeVictim.keeps_claims": "members:keeps_claims"},
    "whatif.scenarios.scenario": {"Scenario.told": "change_texts"},
    "whatif.scenarios.values": {"Expectations.counts_own_pending": "members:counts_own_pending"},
}
"""Module -> old member of one of its classes -> an attribute path from the instance, or `module:adapter`."""

IsOldCall = Callable[[tuple[Any, ...], dict[str, Any]], bool]


def _lacks(position: int, name: str) -> IsOldCall:
    return lambda args, kwargs: len(args) <= position and name not in kwargs


def _passes(name: str, position: int = 0, types: tuple[type, ...] = ()) -> IsOldCall:
    """Match a call with an old keyword, or with an argument of an old type at a position."""
    return lambda args, kwargs: name in kwargs or (len(args) > position and isinstance(args[position], types))


def _passes_object_with(attribute: str, position: int, name: str) -> IsOldCall:
    return lambda args, kwargs: name in kwargs or (len(args) > position and hasattr(args[position], attribute))


def _has_old_plugins(args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    return "factories" in kwargs or (
        len(args) > 2
        and not hasattr(args[2], "with_plugins")
        and not all(hasattr(plugin, "spec") for plugin in args[2].values())
    )


def _is_old_step_call(args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    return "loss" in kwargs or _passes("substeps", 7, (tuple,))(args, kwargs) or passes_candidate_fields(args, kwargs)


def passes_candidate_fields(args: tuple[Any, ...], kwargs: dict[str, Any]) -> bool:
    """Match a call of `ChangeStep` with a field of a candidate. The position of `edits` now belongs to `changes`."""
    lost_fields = ("edits", "manual", "parts", "cost_factor", "dedup_key", "node_row", "fits_on", "with_node_count")
    if not kwargs.keys().isdisjoint(lost_fields):
        return True
    if len(args) < 3:
        return False
    changes_or_edits = args[2]
    if not changes_or_edits:
        return any(args[3:4]) or "changes" in kwargs  # The changes follow empty edits.
    return any(type(item).__module__.endswith(".steps.edits") for item in changes_or_edits)


def _validators(*names: str) -> dict[str, tuple[IsOldCall, str]]:
    return {f"validate_{name}": (_passes("path", 0, (str,)), f"validation:validate_{name}") for name in names}


def _renamed(old: str, new: str) -> tuple[IsOldCall, str]:
    return _passes(old), f"{old}={new}"


OLD_CALLS: Final[dict[str, dict[str, tuple[IsOldCall, str]]]] = {
    "admission.context": {
        "AdmissionContext.of": (lambda args, kwargs: not (args[1:] or kwargs.get("gates")), "validation:context_of"),
        "AdmissionContext": (
            lambda args, kwargs: isinstance(args[0], Mapping) if args else "gates" not in kwargs,
            "validation:admission_context",
        ),
    },
    "admission.feature_gates": {
        "AdmissionGates": (lambda _, kwargs: "pod_level_limits" not in kwargs, "validation:admission_gates")
    },
    "admission.validation.affinity": _validators("affinity"),
    "admission.validation.containers": {
        "validate_containers": (_passes_object_with("containers", 0, "spec"), "validation:validate_containers")
    },
    "admission.validation.labels": _validators("labels", "label_selector", "value_count"),
    "admission.validation.resource_claims": _validators("resource_claims"),
    "admission.validation.resources": _validators("container_resources", "overhead", "pod_resources"),
    "admission.validation.tolerations": _validators("tolerations"),
    "admission.validation.topology_spread": _validators("spread_constraints"),
    "admission.validation.volumes": _validators("volumes"),
    "scheduler.framework.configuration.args_validation": {
        "validate_fit_args": (_passes_object_with("facts", 1, "version"), "framework:validate_fit_args")
    },
    "scheduler.framework.configuration.decode": {
        "decode_configuration": (_lacks(2, "args_types"), "framework:decode_configuration")
    },
    "scheduler.framework.configuration.inconsistencies": {
        "inconsistencies": (_lacks(1, "registry"), "framework:inconsistencies")
    },
    "scheduler.framework.configuration.load": {
        "load_configuration": (_lacks(3, "registry"), "framework:load_configuration")
    },
    "scheduler.framework.configuration.profile": {
        "SchedulerConfiguration": (
            lambda args, kwargs: isinstance(args[2], tuple | list) if args[2:] else "registry" not in kwargs,
            "framework:scheduler_configuration",
        )
    },
    "scheduler.framework.runtime": {"Framework.__init__": (_has_old_plugins, "framework:init_framework")},
    "causes.base": {"Remark": (lambda args, _: len(args) > 7, "causes:remark_by_position")},
    "causes.steps.candidate": {"CandidateStep": (_passes("loss"), "causes:candidate_with_loss")},
    "causes.steps.step": {"ChangeStep": (_is_old_step_call, "causes:change_step")},
    "reports.gate.model": {
        "ScenarioResult": (lambda args, _: len(args) > 8 and isinstance(args[8], Mapping), "reports:scenario_result")
    },
    "operations.shared.inputs.inspectors": {"inspector": (_passes("suggest"), "pod_search:suggesting_inspector")},
    "live.errors": {"tls_trouble": _renamed("error", "reason")},
    "objects.pod_requests": {
        name: (_passes("in_place_pod_level"), f"framework:{name}")
        for name in ("pod_requests_with_status", "pod_non_zero_requests")
    },
    "operations.shared.inputs.pod_selection": {"overview_of": _renamed("asked", "question")},
    "scheduler.cycle.schedule_one": {
        "Scheduler.__init__": (_passes("plugins", 3, (Mapping,)), "framework:init_scheduler")
    },
    "simulation.api_state": {"ApiState.create": (_passes_object_with("__iter__", 1, "pods"), "members:create_pods")},
    "sources.redaction.names": {
        f"{owner}.derived": (_passes("prefix", 3, (str,)), "members:derived")
        for owner in ("NameCollector", "NameReplacer")
    },
    "whatif.node_planning.removal_search": {
        "RemovalSearch.__init__": (_passes_object_with("scheduler", 1, "session"), "fleet:init_removal_search")
    },
}
"""Module -> function, method or struct -> the test for an old call, and `module:adapter` or `old=new` keywords."""

OLD_FIELDS: Final[Mapping[str, Mapping[str, Mapping[str, object]]]] = {
    "causes.base": {
        "BlockCause": dict.fromkeys(
            ("recurs", "hint_first", "has_all_fixes", "needs_pod_deletion", "is_decisive"), False
        ),
        "Remark": {
            "covers_symptom": False,
            "is_detail": False,
            "requirement": "",
            "headline_clause": "",
            "as_evidence": "",
        },
    }
}
"""Module -> struct -> its former fields and their defaults. The adapter in `OLD_SUBCLASSES` gives them an effect."""

RENAMED_SWITCHES: Final = {"is_decisive": "names_fault"}
"""Field in `OLD_FIELDS` -> the current field with the same meaning, which can also be read by the old name."""

OLD_SUBCLASSES: Final = {"causes.base": {"BlockCause": "causes:adapt_subclass"}}
"""Module -> base class -> the `module:adapter` that receives each subclass from outside kschedctl."""
