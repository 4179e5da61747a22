"""Find the containers that existing pods have beyond their templates, and the webhooks that may have added them."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import ExistingPodIndex
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import containers_by_name
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import selecting_webhooks
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.objects.containers import Container
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod

_COMMON_WORDS: Final = frozenset({"pod", "pods", "com", "k8s", "init", "sidecar", "agent", "proxy"})


class Injection(Struct, frozen=True):
    """A container that a webhook added.

    Attributes:
        container: The container.
        pod: A pod that has it.
        webhooks: The MutatingWebhookConfigurations of which one added it.
    """

    container: Container
    pod: Pod
    webhooks: tuple[str, ...]


def observed_injections(objects: Sequence[TopLevel]) -> list[Injection]:
    """Return one injection for each container name and set of webhooks."""
    index = ExistingPodIndex(objects)
    injections = dict[object, Injection]()
    for namespace in sorted({obj.namespace for obj in objects if type(obj) is Pod}):
        for sample in index.samples_in(namespace):
            if sample.template is None:
                continue
            pod = sample.pod
            own_names = containers_by_name(sample.template)
            for container in pod.spec.all_containers:
                if container.name not in own_names:
                    webhooks = likely_injectors(index.store, namespace, pod.metadata.labels, container.name)
                    injections.setdefault((container.name, webhooks), Injection(container, pod, webhooks))
    return [injection for injection in injections.values() if injection.webhooks]


def likely_injectors(store: ObjectStore, namespace: str, labels: Mapping[str, str], container: str) -> tuple[str, ...]:
    """Return the configurations that receive a pod, or only those that share a word with the container, if any."""
    webhooks = list(selecting_webhooks(store, namespace, labels))
    related = [names for names in webhooks if _words(container) & _words(" ".join(names))]
    return tuple(sorted({configuration for configuration, _ in related or webhooks}))


def _words(name: str) -> set[str]:
    return set(re.findall("[a-z0-9]{3,}", name)) - _COMMON_WORDS
