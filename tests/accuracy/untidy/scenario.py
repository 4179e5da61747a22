"""The parts of a scenario. Capacity is counted in slots, and most pods request exactly one."""

import copy
from dataclasses import dataclass, field

from tests.support import manifests as m

IMAGE = "example.com/app"
UNPULLABLE, FINISHING, CRASHING, FIRST_ONLY = "unpullable", "finishing", "crashing", "first-only"
"""Image tags that tell the stand-in kubelet how a pod behaves. With the last one, only one replica becomes ready."""


@dataclass
class Scenario:
    """What the states and the release add up to. Everything here is in the namespace `shop`.

    Attributes:
        slot_cpu: The millicores of one slot.
        states: The variant of each untidy state, by the state's name.
        objects: What has existed for hours.
        incidents: What happens shortly before the snapshot, each as a method of `Cluster` and its arguments.
        release: The manifests that are really applied.
        stale_fields: By workload, a function that undoes what was merged after the release's branch was cut.
        used_slots: The most that the objects and incidents use at once.
        freed_slots: How many of those become free in time for the release.
        tempting_slots: How many of those stay in use, although a shortcut might free them.
        finished_pods: Pods that take no slot, but count for a quota on `count/pods`.
        web_grace: The grace period of the workload that the release grows.
    """

    slot_cpu: int
    states: dict[str, str]
    objects: list[dict] = field(default_factory=list)
    incidents: list[tuple] = field(default_factory=list)
    release: list[dict] = field(default_factory=list)
    stale_fields: dict = field(default_factory=dict)
    used_slots: int = 0
    freed_slots: int = 0
    tempting_slots: int = 0
    finished_pods: int = 0
    web_grace: int | None = None

    def pod_spec(self, slots=1, tag="1", **fields):
        return m.pod_spec(slots * self.slot_cpu, image=f"{IMAGE}:{tag}", **fields)

    def add(self, workload):
        """Add a Deployment or StatefulSet that runs, and return it."""
        self.objects.append(workload)
        self.used_slots += workload["spec"]["replicas"] * m.cpu_request(pod_spec_of(workload)) // self.slot_cpu
        return workload


def pod_spec_of(workload):
    return workload["spec"]["template"]["spec"]


def edited(workload, *, tag=None, cpu=None, **spec_fields):
    result = copy.deepcopy(workload)
    result["spec"] |= spec_fields
    container = pod_spec_of(result)["containers"][0]
    if tag:
        container["image"] = f"{IMAGE}:{tag}"
    if cpu:
        container["resources"]["requests"]["cpu"] = f"{cpu}m"
    return result


def surge_only(max_surge):
    return {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": max_surge, "maxUnavailable": 0}}
