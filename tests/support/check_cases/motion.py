"""Cases for the findings about what is under way in the input."""

from tests.support import manifests as m
from tests.support import moving_clusters as moving
from tests.support import recorded_states as s
from tests.support.cases import Case
from tests.support.check_cases.common import NOTE, NOTHING, UNKNOWN, explain, simulate

WEB = moving.deployment("web", moving.hosts(3))


def new_image_beside(neighbor, tag=2):
    return simulate([moving.web(3, tag)], [*WEB, *neighbor], nodes=moving.NODES)


def rollout(*, is_ready):
    return moving.rolling("engine", 4, moving.hosts(4), moving.hosts(2, first=1), is_ready=is_ready)


def new_pod_beside(pending, running_count):
    cluster = [*moving.deployment("engine", moving.hosts(running_count)), pending]
    return explain([m.pod("probe", moving.spec())], cluster, nodes=moving.NODES)


def untried(priority):
    return s.pod("urgent", on="", age=0, spec=moving.spec(priority=priority))


def slow_restart(grace):
    """Return a gate for a new image of workers that fill the cluster."""
    release = [moving.worker(6, grace, tag=2)]
    return Case("gate --only-new", [*moving.NODES, *WEB, *moving.workers(6, grace)], release)


CASES = {
    "long-wait": {
        "any restart waits for hours": (NOTE, slow_restart(moving.HOURS)),
        "it waits for minutes": (NOTHING, slow_restart(300)),
    },
    "pending-ahead": {
        "it takes the last capacity": (UNKNOWN, new_pod_beside(untried(1000), 8)),
        "there is capacity for both": (NOTHING, new_pod_beside(untried(1000), 7)),
        "it has a lower priority": (NOTHING, new_pod_beside(untried(-10), 8)),
    },
    "assumed-finished": {
        "another workload's rollout": (NOTE, new_image_beside(rollout(is_ready=True))),
        "at rest": (NOTHING, new_image_beside(moving.deployment("engine", moving.hosts(4)))),
    },
    "under-way": {
        "a young rollout holds the last capacity": (UNKNOWN, new_image_beside(rollout(is_ready=False))),
        "that capacity is not needed": (NOTHING, new_image_beside(rollout(is_ready=False), tag=1)),
        "the rollout has a ready pod": (NOTHING, new_image_beside(rollout(is_ready=True))),
    },
}
