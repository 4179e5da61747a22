"""Combine two or three untidy states with a release, and size the cluster and its quota around that release."""

import math
import random
from dataclasses import dataclass

from tests.accuracy.untidy.scenario import Scenario, edited, surge_only
from tests.accuracy.untidy.states import DOOMED_NODE, STATES
from tests.support import manifests as m

OTHER_NAMESPACE = "ops"
FIRST_TIMED_SEED = 3000
"""From this seed on, pods may exit early, and a release may replace slow pods. Earlier seeds keep their scenarios."""
_AGENT_CPU = 100
_LARGE_APPS = ("api", "transcoder")


@dataclass(frozen=True)
class Plan:
    """All that a seed fixes. Without the release, every pod fits, even after the dead node's pods are replaced.

    Attributes:
        scenario: The states and the release.
        stages: The objects, in groups that must be scheduled one after another.
        quota_pods: How many pods the quota allows, apart from those that the dead node will hold.
        age: Seconds from the incidents to the snapshot.
        delay: Seconds from the snapshot to the release.
        exit_seed: Decides how soon each deleted pod exits. With None, all use their whole grace period.
    """

    scenario: Scenario
    stages: list[list[dict]]
    quota_pods: int
    age: int
    delay: int
    exit_seed: str | None = None

    def quota(self, stuck_pods):
        """Return the quota, with room for the replacements of pods that will not terminate."""
        entry = self.scenario.states["full-quota"]
        count = self.quota_pods + stuck_pods
        return m.quota({entry: f"{count * self.scenario.slot_cpu}m" if entry == "requests.cpu" else str(count)})

    def revisions(self):
        """Return the manifests that `gate` gets: `head`, and on an old branch also `base`."""
        scenario = self.scenario
        if not scenario.stale_fields:
            return {"head": scenario.release}
        release = _by_name(scenario.release)
        base = {name: item for name, item in _by_name(scenario.objects).items() if name in {*release, "web", "api"}}

        def outdated(items):
            return [scenario.stale_fields.get(name, lambda item: item)(item) for name, item in items.items()]

        return {"base": outdated(base), "head": outdated(base | release)}


def plan(seed) -> Plan:
    rng = random.Random(f"untidy {seed}")
    names = rng.sample(list(STATES), rng.choice((2, 3)))
    scenario = Scenario(rng.choice((500, 800, 1000)), dict.fromkeys(names, ""))
    for name in names:
        scenario.states[name] = STATES[name](rng, scenario)
    timing = random.Random(f"timing {seed}") if seed >= FIRST_TIMED_SEED else None
    needed_slots = _add_slow_pods(timing, scenario) if timing else 0
    needed_slots += _add_release(rng, scenario)
    node_slots = rng.choice((4, 5, 6))
    node_margin, quota_margin = _margins(rng, scenario, node_slots)

    def limit(margin):
        return scenario.used_slots + max(0, needed_slots + margin - scenario.freed_slots)

    node_count = max(3, math.ceil((limit(node_margin) + 1) / node_slots))
    filler_count = node_count * node_slots - limit(node_margin)
    node_names = [f"n{index}" for index in range(node_count)] + [DOOMED_NODE] * ("dead-node" in names)
    node_cpu = node_slots * scenario.slot_cpu + 2 * _AGENT_CPU
    nodes = [m.node(name, "abc"[index % 3], node_cpu) for index, name in enumerate(node_names)]
    agent = m.workload("DaemonSet", "agent", m.pod_spec(_AGENT_CPU), OTHER_NAMESPACE)
    filler = m.deployment("filler", filler_count, scenario.pod_spec(), namespace=OTHER_NAMESPACE)
    # Large pods need their nodes before those fill up, and Jobs that finish need a slot for a moment.
    first = [item for item in scenario.objects if item["kind"].endswith("Job") or _name(item) in _LARGE_APPS]
    stages = [[*nodes, agent, *first], [*(item for item in scenario.objects if item not in first), filler]]
    counts_finished = scenario.states.get("full-quota") == "count/pods"
    return Plan(
        scenario,
        stages,
        quota_pods=limit(quota_margin) + scenario.finished_pods * counts_finished,
        age=rng.choice((10, 70, 150, 280, 400)),
        delay=rng.choice((0, 300)) if "dead-node" in names else 0,
        exit_seed=f"exits {seed}" if timing and timing.random() < 0.7 else None,
    )


def _add_slow_pods(rng, scenario):
    """Let the release replace slow pods, or swap some of two sizes for a large one. Return the slots that it needs."""
    scenario.web_grace = rng.choice((None, None, 300, 900, 3600))
    if "dead-node" in scenario.states or rng.random() < 0.5:  # large pods might not fit when their node dies
        return 0
    for name, slots, grace in (("transcoder", 2, rng.choice((500, 500, 900))), ("thumbnails", 1, 120)):
        workload = m.deployment(name, 1, scenario.pod_spec(slots, terminationGracePeriodSeconds=grace))
        scenario.release.append(edited(scenario.add(workload), replicas=0))
        scenario.freed_slots += slots
    scenario.release.append(m.deployment("render", 1, scenario.pod_spec(2)))
    return 2


def _add_release(rng, scenario):
    """Add the workload that grows, and return about how many free slots it needs."""
    growth = rng.randint(2, 4)
    edit = rng.choice(("scale", "scale", "roll", "enlarge", "deployment", "stateful-set"))
    if "web" in scenario.stale_fields:
        edit = "enlarge"
    deadline = rng.choice((600, 600, 600, 600, 120))
    replicas = growth if edit == "enlarge" else 2
    fields = {"strategy": surge_only(rng.choice((1, "50%"))), "progressDeadlineSeconds": deadline}
    grace = {"terminationGracePeriodSeconds": scenario.web_grace} if scenario.web_grace else {}
    web = scenario.add(m.deployment("web", replicas, scenario.pod_spec(**grace), **fields))
    workload, surge_slots = {
        "scale": (edited(web, replicas=replicas + growth), 0),
        "roll": (edited(web, replicas=replicas + growth, tag="2"), 1),
        "enlarge": (edited(web, cpu=2 * scenario.slot_cpu), 2),
        "deployment": (m.deployment("cart", growth, scenario.pod_spec(), **fields), 0),
        "stateful-set": (m.stateful_set("cache", growth, scenario.pod_spec(), podManagementPolicy="Parallel"), 0),
    }[edit]
    scenario.release.append(workload)
    return growth + surge_slots


def _margins(rng, scenario, node_slots):
    """Return the slots that the release leaves on the nodes and in the quota. A negative number is a shortage."""
    spare = node_slots + rng.randint(0, 1)
    shortage = -rng.randint(1, max(1, min(3, scenario.tempting_slots)))
    size = rng.choices(("spare", "barely", "short"), (8, 4, 8))[0]
    if size == "short":
        return (spare, shortage) if "full-quota" in scenario.states and rng.random() < 0.6 else (shortage, 2)
    return spare if size == "spare" else rng.randint(0, 1), rng.randint(0, 2)


def _by_name(items):
    return {_name(item): item for item in items}


def _name(item):
    return item["metadata"]["name"]
