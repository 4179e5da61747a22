"""Match the templates of a custom resource with the pods and PVCs that its operator has already created."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import count, groupby
from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.control_plane.workloads.ownership import Ownership
from kschedctl.control_plane.workloads.workload import (
    WORKLOAD_TYPES,
    Workload,
    WorkloadKey,
    pod_template,
    user_facing_key,
)
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, ResourceQuota
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import to_document
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import parse_quantities
from kschedctl.objects.references import required_references
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.sources.operators.embedded_template import EmbeddedTemplate, OperatorPods
from kschedctl.sources.operators.indirect_owners import indirect_owners
from kschedctl.sources.operators.templates import REQUIRED_AFFINITY_FIELD, claim_volume
from kschedctl.sources.parsing.typed_decoding import decode
from kschedctl.sources.parsing.untyped_data import mapping_at, scalars_in, value_at

_BUILT_IN_OWNERS = frozenset(kind.__name__ for kind in WORKLOAD_TYPES)


class RunningResources:
    """The pods and PVCs of one namespace, indexed by what a template knows of them."""

    def __init__(self, objects: Sequence[TopLevel]) -> None:
        ownership = Ownership(objects)
        self.claims = {obj.name: obj for obj in objects if isinstance(obj, PersistentVolumeClaim)}
        self.has_quota = any(isinstance(obj, ResourceQuota) for obj in objects)
        limit_ranges = [to_document(obj.spec) for obj in objects if isinstance(obj, LimitRange)]
        self.default_amounts = {(path[-1], amount) for path, amount in scalars_in(limit_ranges)}
        self._ownership = ownership
        self._workload_owners = {user_facing_key(obj) for obj in objects if isinstance(obj, WORKLOAD_TYPES)}
        self._pods = {obj.name: obj for obj in objects if isinstance(obj, Pod) and not obj.is_terminal}
        self._indirect_owners = {owner for pod in self._pods.values() for owner in indirect_owners(pod)}
        self._claim_numbers = sorted({number for name in self.claims if (number := _number(name)) is not None})
        self._by_owner: dict[tuple[str, str], list[Pod]] = defaultdict(list)
        self._by_label: dict[tuple[str, str], list[Pod]] = defaultdict(list)
        self._instances: dict[str, dict[int, Pod]] = defaultdict(dict)
        for pod in objects:
            if not isinstance(pod, Pod) or pod.is_terminal or (controller := pod.metadata.controller) is None:
                continue
            owners = ownership.owner_chain(pod)
            for owner in owners:
                self._by_owner[owner.kind, owner.name].append(pod)
            for label in pod.metadata.labels.items():
                self._by_label[label].append(pod)
            # In a saved simulation, the ReplicaSet that stands for an instance has its name.
            is_saved = controller.kind == "ReplicaSet" and len(owners) > 1 and owners[1].kind != "Deployment"
            name = controller.name if is_saved else pod.name
            if (is_saved or controller.kind not in _BUILT_IN_OWNERS) and (number := _number(name)) is not None:
                self._instances[_prefix(name)][number] = pod

    def with_labels(self, labels: Mapping[str, Any]) -> list[Pod]:
        """Return the pods that have all the labels. No labels select no pods."""
        pairs = {(key, str(value)) for key, value in labels.items()}
        candidates = min((self._by_label[pair] for pair in sorted(pairs)), key=len, default=[])
        return [pod for pod in candidates if pairs <= pod.metadata.labels.items()]

    def pods_of(self, template: EmbeddedTemplate) -> list[Pod]:
        """Return the pods of a template, and for an instance those of its peers too."""
        if template.is_instance:
            return list(self._instances[_prefix(template.full_name)].values())
        kinds = ("Deployment", "ReplicaSet") if template.workload_kind == "ReplicaSet" else (template.workload_kind,)
        owned = [pod for kind in kinds for pod in self._by_owner[kind, template.full_name]]
        return self.with_labels(template.selector or {}) or owned

    def owned_by(self, resource: WorkloadKey) -> list[Pod]:
        """Return the pods whose owner references lead to a custom resource."""
        return self._by_owner[resource.kind, resource.name]

    def has_created(self, resource: WorkloadKey) -> bool:
        """Return whether owner references or labels show a pod or a workload of a custom resource."""
        is_owner = bool(self.owned_by(resource)) or resource in self._workload_owners
        return is_owner or (resource.kind, resource.name) in self._indirect_owners

    def replaced_by(self, template: EmbeddedTemplate) -> list[Pod]:
        """Return the pods that a template was matched with."""
        return [self._pods[name] for name in template.running.names] if template.running else []

    def peers_of(self, template: EmbeddedTemplate) -> list[Pod]:
        """Like `replaced_by`, but for an instance, return the pods of its peers too."""
        return self.pods_of(template) if template.is_instance else self.replaced_by(template)

    def workload_of(self, template: EmbeddedTemplate) -> Workload | None:
        """Return the live controller of a matched template's pods, if it is a built-in workload."""
        owners = (owner for pod in self.replaced_by(template) for owner in self._ownership.owner_chain(pod))
        return next(filter(None, map(self._ownership.workload, owners)), None)

    def is_current(self, template: EmbeddedTemplate) -> bool:
        """Return whether nothing shows that the pods of a matched template have to restart."""
        if (workload := self.workload_of(template)) and (live := pod_template(workload)).kschedctl_security:
            # Operators copy Secrets under other names, so only a ConfigMap is evidence.
            added = required_references(template.data).keys() - live.kschedctl_references
            if any(name.startswith("ConfigMap/") for name in added):
                return False
        spec = default_pod_spec(decode(template.data["spec"], PodSpec))
        return bool(template.replicas) and all(
            _shows(default_pod_spec(pod.spec), spec) for pod in self.replaced_by(template)
        )

    def matched_by_labels(
        self, templates: Sequence[EmbeddedTemplate], resource: WorkloadKey
    ) -> list[EmbeddedTemplate]:
        """Match the templates that a resource holds verbatim, unless the template of some pod is ambiguous."""
        groups = [self.pods_of(template) if template.stateful_set_spec else [] for template in templates]
        names = {pod.name for group in groups for pod in group}
        for pod in (pod for pod in self.owned_by(resource) if pod.name not in names):
            indexes = [
                index
                for index, template in enumerate(templates)
                if mapping_at(template.data, "metadata", "labels").items() <= pod.metadata.labels.items()
            ]
            if len(indexes) > 1:
                indexes = [index for index in indexes if f"-{templates[index].name}-" in pod.name]
            if len(indexes) != 1 or templates[indexes[0]].stateful_set_spec:
                return list(templates)
            groups[indexes[0]].append(pod)
        is_complete = all(_main_name(template) for template in templates)
        if not (any(groups) and is_complete) or (resource.kind, resource.name) in self._indirect_owners:
            return list(templates)
        is_elastic = any(template.elastic for template in templates)
        return [
            _with_pods(replace(template, elastic=is_elastic), pods)
            for template, pods in zip(templates, groups, strict=True)
        ]

    def sample_pod(self, template: EmbeddedTemplate) -> Any:
        """Return a pod of a template as JSON-like data, or None."""
        return next(map(to_document, self.pods_of(template)), None)

    def matched(self, templates: Sequence[EmbeddedTemplate], owner: tuple[str, str]) -> list[EmbeddedTemplate]:
        """Return the templates of the resource with this kind and name, each with the pods that it replaces."""
        result: list[EmbeddedTemplate] = []
        for prefix, group in groupby(templates, lambda template: template.is_instance and _prefix(template.full_name)):
            if prefix:
                instances = list(group)
                is_unmatched = instances[0].selector is None and self._by_owner[owner] and not self._instances[prefix]
                result += instances if is_unmatched else self._matched_instances(instances, prefix)
                continue
            for template in group:
                if template.selector is not None:
                    template = _with_pods(template, self.pods_of(template))
                elif len(templates) == 1 and template.stateful_set_spec is None:
                    template = _with_pods(template, self._by_owner[owner])
                elif template.stateful_set_spec is not None:
                    # Without the name of the StatefulSet, the PVCs of its running pods are not found.
                    template = replace(template, unmodeled_update=("storage",))
                result.append(template)
        return result

    def _matched_instances(self, instances: Sequence[EmbeddedTemplate], prefix: str) -> list[EmbeddedTemplate]:
        """Number instances like the running pods, then like the PVCs that have no pod, and then upward."""
        first = instances[0]
        pods = self._instances[prefix]
        labels = mapping_at(first.data, "metadata", "labels").items()
        # The first instance may have a role of its own, such as that of the primary.
        numbers = sorted(pods, key=lambda number: (not labels <= pods[number].metadata.labels.items(), number))
        for number in self._claim_numbers:
            if number not in pods and not self.claims.keys().isdisjoint(
                _claim_names(first, f"{prefix}-{number}").values()
            ):
                numbers.append(number)
        new_numbers = count(max(numbers) + 1 if numbers else _number(first.full_name) or 0)
        numbers += [next(new_numbers) for _ in instances[len(numbers) :]]
        surplus = tuple(pods[number].name for number in numbers[len(instances) :] if number in pods)
        result = []
        for instance, number in zip(instances, numbers, strict=False):
            instance = _renamed(instance, f"{prefix}-{number}")
            running = _running_pods(instance, [pods[number]] if number in pods else [])
            running = replace(running, is_instance=True, surplus=surplus, deleted_budgets=instance.deleted_budgets)
            result.append(replace(instance, running=running, unmodeled_update=()))
        return result


def _prefix(name: str) -> str:
    return name.rpartition("-")[0]


def _number(name: str) -> int | None:
    suffix = name.rpartition("-")[2]
    return int(suffix) if suffix.isdecimal() and len(suffix) < 10 else None


def _claim_names(instance: EmbeddedTemplate, pod_name: str) -> dict[str, str]:
    return {claim: pod_name.join(claim.rsplit(instance.full_name, 1)) for claim in instance.claims}


def _renamed(instance: EmbeddedTemplate, pod_name: str) -> EmbeddedTemplate:
    new_names = _claim_names(instance, pod_name)
    volumes = []
    for volume in instance.data["spec"].get("volumes", ()):
        claim = value_at(volume, ("persistentVolumeClaim", "claimName"))
        volumes.append(claim_volume(volume["name"], new_names[claim]) if claim in new_names else volume)
    return replace(
        instance,
        data={**instance.data, "spec": {**instance.data["spec"], "volumes": volumes}},
        full_name=pod_name,
        claims={new_names[claim]: spec for claim, spec in instance.claims.items()},
    )


def _with_pods(template: EmbeddedTemplate, pods: Sequence[Pod]) -> EmbeddedTemplate:
    if template.elastic and template.replicas:
        template = replace(template, replicas=max(template.replicas, sum(not pod.is_terminating for pod in pods)))
    return replace(template, running=_running_pods(template, pods))


def _main_name(template: EmbeddedTemplate) -> Any:
    containers = mapping_at(template.data, "spec").get("containers")
    return containers and value_at(containers[0], ("name",))


def main_container(template: EmbeddedTemplate, pod: Pod) -> Container:
    """Return the container of a running pod that corresponds to a template's first one."""
    name = _main_name(template)
    named = (container for container in pod.spec.containers if container.name == name)
    return next(named, next(iter(pod.spec.containers), Container()))


def _running_pods(template: EmbeddedTemplate, pods: Sequence[Pod]) -> OperatorPods:
    scheduled = [pod for pod in pods if pod.spec.node_name]
    return OperatorPods(
        names=tuple(sorted(pod.name for pod in pods)),
        resources=to_document(main_container(template, scheduled[0]).resources) if scheduled else {},
    )


def _shows(live: PodSpec, wanted: PodSpec) -> bool:
    """Return whether a pod has the images, resources and placement that a template asks for."""
    containers = {container.name: container for container in (*live.containers, *live.init_containers)}
    for container in (*wanted.containers, *wanted.init_containers):
        if (other := containers.get(container.name)) is None:
            # Operator versions differ in the init containers that they add.
            if container in wanted.containers or container.image != container.name:
                return False
        elif not (_has_amounts(other, container) and _has_image(other, container)):
            return False
    return (
        (wanted.node_selector or {}) == (live.node_selector or {})
        and _hard_rules(wanted) == _hard_rules(live)
        and set(wanted.claim_names) <= set(live.claim_names)
        and own_tolerations(wanted) == own_tolerations(live)
        and wanted.service_account_name in ("", "default", live.service_account_name or wanted.service_account_name)
        and wanted.priority_class_name in ("", live.priority_class_name)
        and (wanted.scheduler_name, wanted.runtime_class_name) == (live.scheduler_name, live.runtime_class_name)
    )


def _has_amounts(live: Container, wanted: Container) -> bool:
    """A LimitRange may have added further requests and limits."""
    pairs = (live.resources.requests, wanted.resources.requests), (live.resources.limits, wanted.resources.limits)
    return all(parse_quantities(actual).items() >= parse_quantities(asked).items() for actual, asked in pairs)


def _has_image(live: Container, wanted: Container) -> bool:
    """The name of a container, with a version or without, stands for the operator's default image."""
    repository, _, version = wanted.image.partition(":")
    return live.image.endswith(version) if repository == wanted.name else live.image == wanted.image


def _hard_rules(spec: PodSpec) -> object:
    affinity = to_document(spec.affinity) if spec.affinity else {}
    required = {kind: rules.get(REQUIRED_AFFINITY_FIELD) for kind, rules in affinity.items()}
    spread = [rule for rule in spec.topology_spread_constraints if rule.when_unsatisfiable != "ScheduleAnyway"]
    return {kind: terms for kind, terms in required.items() if terms}, spread


def own_tolerations(spec: PodSpec) -> object:
    """Leave out those that admission adds: for node conditions, and for requested extended resources."""
    resources = {name for container in spec.containers for name in container.resources.requests}
    return {
        toleration
        for toleration in spec.tolerations
        if not toleration.key.startswith("node.kubernetes.io/") and toleration.key not in resources
    }
