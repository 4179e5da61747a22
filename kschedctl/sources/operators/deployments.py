"""Alternatives to a Deployment: the Argo Rollout and the OpenKruise CloneSet."""

from __future__ import annotations

import re
from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.objects.apps import RollingUpdateDeployment
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate, StagedStrategy
from kschedctl.sources.operators.templates import template_at


def rollout(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield a Rollout's template, or a placeholder for the one that its `workloadRef` names."""
    spec = resource["spec"]
    workload_ref = spec["workloadRef"]
    replicas = spec["replicas"].count()
    if workload_ref:
        referenced_workload = f"{workload_ref['kind'].text()}/{workload_ref['name'].text()}"
        pod_template = EmbeddedTemplate(
            {"spec": {}}, workload_ref.path, replicas, "", is_synthesized=True, template_from=referenced_workload
        )
        if workload_ref["scaleDown"].text() == "progressively":
            pod_template = replace(pod_template, unmodeled=workload_ref.paths_in_use("scaleDown"))
    else:
        pod_template = template_at(spec["template"], replicas)
    canary = spec["strategy"]["canary"]
    blue_green = spec["strategy"]["blueGreen"]
    settings = blue_green or canary
    if not settings:
        yield pod_template
        return
    preview = blue_green["previewReplicaCount"]
    roles = ("active", "preview", "canary", "stable")
    strategy = replace(
        StagedStrategy(((0, preview.count()),) if preview else ()) if blue_green else _canary_strategy(canary),
        avoids_stable_pods=bool(settings["antiAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]),
        added_labels=tuple(str(key) for role in roles for key in settings[f"{role}Metadata"]["labels"].mapping()),
        has_replicas=bool(spec["replicas"]),
    )
    experiments = tuple(path for step in canary["steps"].entries() for path in step.paths_in_use("experiment"))
    yield replace(pod_template, strategy=strategy, unmodeled_update=experiments)


def _canary_strategy(canary: CustomField) -> StagedStrategy:
    """Read the steps as GetCanaryReplicasOrWeight does. `setCanaryScale` needs traffic routing, and lasts."""
    routing = canary["trafficRouting"]
    max_weight = routing["maxTrafficWeight"].count(100) or 100
    weight = 0
    scale = CustomField(None)
    steps = []
    for step in canary["steps"].entries():
        weight = min(step["setWeight"].count(weight), max_weight)
        if routing and (new_scale := step["setCanaryScale"]):
            scale = CustomField(None) if new_scale["matchTrafficWeight"].flag() else new_scale
        fixed_size = scale["replicas"].count() if scale["replicas"] else None
        steps.append((min(scale["weight"].count(weight), max_weight) if fixed_size is None else 0, fixed_size))
    if routing:
        shrinks_stable = canary["dynamicStableScale"].flag()
        min_pods = canary["minPodsPerReplicaSet"].count(0)
        return StagedStrategy(tuple(steps), max_weight, None, shrinks_stable, min_pods)
    return StagedStrategy(tuple(steps), max_weight, rolling_limits(canary))


def rolling_limits(settings: CustomField) -> RollingUpdateDeployment:
    """Read `maxSurge` and `maxUnavailable`."""
    return RollingUpdateDeployment(
        max_unavailable=_limit(settings["maxUnavailable"]), max_surge=_limit(settings["maxSurge"])
    )


def _limit(field: CustomField) -> int | str | None:
    if isinstance(field.value, str) and re.fullmatch(r"[0-9]{1,9}%?", field.value):
        return f"{field.value.removesuffix('%')}%"  # the controller reads any string as a percentage
    return field.count() if field else None


def clone_set(resource: CustomField) -> Iterator[EmbeddedTemplate]:
    """Yield a CloneSet's template. Its PVCs are deleted with their pod, like generic ephemeral volumes."""
    spec = resource["spec"]
    pod_template = template_at(spec["template"], spec["replicas"].count())
    claim_specs_by_name = {
        claim_template["metadata"]["name"].text(): claim_template["spec"].claim_spec()
        for claim_template in spec["volumeClaimTemplates"].entries()
    }
    if claim_specs_by_name:
        pod = spec["template"]["spec"]
        volumes = [
            {"name": name, "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}
            for name, claim in claim_specs_by_name.items()
        ]
        volumes += [
            volume.mapping() for volume in pod["volumes"].entries() if volume["name"].text() not in claim_specs_by_name
        ]
        pod_template = replace(
            pod_template, data={**pod_template.data, "spec": pod.mapping() | {"volumes": volumes}}, is_synthesized=True
        )
    yield replace(pod_template, unmodeled_update=spec["updateStrategy"].paths_in_use("maxSurge", "partition"))
