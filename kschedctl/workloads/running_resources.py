"""Match the templates of a custom resource with the pods and PVCs that its operator has already created."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import count, groupby
from typing import Any

from msgspec.structs import replace

from kschedctl.admission.defaults import default_pod_spec
from kschedctl.objects.containers import Container
from kschedctl.objects.json_patch import to_document
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_requests import parse_quantities
from kschedctl.objects.storage import PersistentVolumeClaim
from kschedctl.products.sidecar_injectors import INJECTED_CONTAINERS
from kschedctl.sources.embedded_template import EmbeddedTemplate, OperatorPods
from kschedctl.sources.operators.templates import REQUIRED_AFFINITY_FIELD, claim_volume, with_spec
from kschedctl.sources.typed_decoding import decode
from kschedctl.sources.untyped_data import mapping_at, value_at
from kschedctl.workloads.ownership import Ownership
from kschedctl.workloads.workload import WORKLOAD_TYPES

_BUILT_IN_OWNERS = frozenset(kind.__name__ for kind in WORKLOAD_TYPES)


class RunningResources:
    """The pods and PVCs of one namespace, indexed by what a template knows of them."""

    def __init__(self, objects: Sequence[TopLevel]) -> None:
        ownership = Ownership(objects)
        self._claims = {obj.name for obj in objects if isinstance(obj, PersistentVolumeClaim)}
        self._claim_numbers = sorted({number for name in self._claims if (number := _number(name)) is not None})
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
            if number not in pods and not self._claims.isdisjoint(_claim_names(first, f"{prefix}-{number}").values()):
                numbers.append(number)
        new_numbers = count(max(numbers) + 1 if numbers else _number(first.full_name) or 0)
        numbers += [next(new_numbers) for _ in instances[len(numbers) :]]
        surplus = tuple(pods[number].name for number in numbers[len(instances) :] if number in pods)
        result = []
        for instance, number in zip(instances, numbers, strict=False):
            instance = _with_sidecars(_renamed(instance, f"{prefix}-{number}"), pods.values())
            running = _running_pods(instance, [pods[number]] if number in pods else [])
            # Any setting may restart an instance, but a change of their number does not.
            is_current = running.is_current and len(pods) != len(instances)
            running = replace(running, is_current=is_current, is_instance=True, surplus=surplus)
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
    template = _with_sidecars(template, pods)
    if template.elastic and template.replicas:
        template = replace(template, replicas=max(template.replicas, sum(not pod.is_terminating for pod in pods)))
    return replace(template, running=_running_pods(template, pods))


def _main_container(template: EmbeddedTemplate, pod: Pod) -> Container:
    name = template.data["spec"]["containers"][0]["name"]
    named = (container for container in pod.spec.containers if container.name == name)
    return next(named, next(iter(pod.spec.containers), Container()))


def _with_sidecars(template: EmbeddedTemplate, pods: Iterable[Pod]) -> EmbeddedTemplate:
    """Add the sidecars that only a running pod shows. Those of known injectors are left to admission."""
    if (pod := next((pod for pod in pods if pod.spec.node_name), None)) is None:
        return template
    spec = template.data["spec"]
    known_names = {container.get("name") for container in (*spec["containers"], *spec.get("initContainers", ()))}
    known_names |= {_main_container(template, pod).name, *INJECTED_CONTAINERS}

    def missing(containers: Iterable[Container]) -> list[dict[str, Any]]:
        documents = (to_document(container) for container in containers if container.name not in known_names)
        fields = ("name", "image", "resources", "restartPolicy")
        return [{"image": "sidecar"} | {key: data[key] for key in fields if key in data} for data in documents]

    native_sidecars = (container for container in pod.spec.init_containers if container.restart_policy == "Always")
    return with_spec(template, containers=missing(pod.spec.containers), initContainers=missing(native_sidecars))


def _running_pods(template: EmbeddedTemplate, pods: Sequence[Pod]) -> OperatorPods:
    if not pods:
        return OperatorPods()
    spec = default_pod_spec(decode(template.data["spec"], PodSpec))
    scheduled = [pod for pod in pods if pod.spec.node_name]
    return OperatorPods(
        names=tuple(sorted(pod.name for pod in pods)),
        is_current=bool(template.replicas) and all(_shows(default_pod_spec(pod.spec), spec) for pod in pods),
        resources=to_document(_main_container(template, scheduled[0]).resources) if scheduled else {},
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
        and _own_tolerations(wanted) == _own_tolerations(live)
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


def _own_tolerations(spec: PodSpec) -> object:
    """Leave out those that admission adds: for node conditions, and for requested extended resources."""
    resources = {name for container in spec.containers for name in container.resources.requests}
    return {
        toleration
        for toleration in spec.tolerations
        if not toleration.key.startswith("node.kubernetes.io/") and toleration.key not in resources
    }
