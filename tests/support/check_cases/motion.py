"""Cases for the findings about what is under way in the input."""

from tests.support import moving_clusters as moving
from tests.support.check_cases.common import NOTE, NOTHING, UNKNOWN, simulate

WEB = moving.deployment("web", moving.hosts(3))


def new_image_beside(neighbor, tag=2):
    return simulate([moving.web(3, tag)], [*WEB, *neighbor], nodes=moving.NODES)


def rollout(*, is_ready):
    return moving.rolling("engine", 4, moving.hosts(4), moving.hosts(2, first=1), is_ready=is_ready)


CASES = {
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
