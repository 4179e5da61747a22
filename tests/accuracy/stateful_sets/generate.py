"""Generate the history of a StatefulSet, and a release of it."""

import random
from dataclasses import dataclass, replace

from tests.support import manifests as m

NAME = "db"
GAP, FAILED, TERMINATING, FINALIZER, CRASHING = "gap", "failed", "terminating", "finalizer", "crashing"
DAMAGES = {GAP: 8, FAILED: 4, TERMINATING: 4, FINALIZER: 1, CRASHING: 1}
"""What can happen to a pod, with its weight. A finalizer keeps a deleted pod forever."""
QUOTA_ENTRIES = ("requests.cpu", "pods", "count/pods")


@dataclass(frozen=True)
class Revision:
    policy: str
    replicas: int
    start: int
    tag: int = 1
    cpu: int = 200
    partition: int = 0
    on_delete: bool = False

    def manifest(self, namespace):
        rolling = {"type": "RollingUpdate", "rollingUpdate": {"partition": self.partition}}
        return m.stateful_set(
            NAME,
            self.replicas,
            m.pod_spec(self.cpu, image=f"example.com/app:{self.tag}"),
            namespace=namespace,
            podManagementPolicy=self.policy,
            ordinals={"start": self.start},
            updateStrategy={"type": "OnDelete", "rollingUpdate": None} if self.on_delete else rolling,
        )


@dataclass(frozen=True)
class Plan:
    """While a quota admits nothing, the pods of `first` get their `damages`, and the set is edited to `live`.

    The quota then gets room for `slack` more pods. After the snapshot, `release` is applied.
    """

    seed: int
    first: Revision
    damages: dict[int, str]
    live: Revision
    quota_entry: str
    slack: int
    release: Revision
    pods_end_first: bool
    """Whether the terminating pods of the snapshot are gone before the release is applied."""

    @property
    def namespace(self):
        return f"seed-{self.seed}"


def plan(seed) -> Plan:
    rng = random.Random(seed)
    first = Revision(rng.choice(["OrderedReady", "Parallel"]), rng.randint(3, 8), rng.choice([0, 0, 0, 2, 5]))
    ordinals = rng.sample(range(first.start, first.start + first.replicas), rng.choice([0, 1, 1, 2, 2, 3]))
    damages = {ordinal: rng.choices(list(DAMAGES), list(DAMAGES.values()))[0] for ordinal in ordinals}
    live = _edited(rng, first) if rng.random() < 0.4 else first
    quota = rng.choice(QUOTA_ENTRIES), rng.choice([0, 0, 0, 1, 1, 2, 20])
    return Plan(seed, first, damages, live, *quota, _edited(rng, live), rng.random() < 0.5)


def _edited(rng, revision):
    if rng.random() < 0.75:
        revision = replace(revision, replicas=max(revision.replicas + rng.choice([-4, -3, -2, -2, -1, -1, 1]), 1))
    if rng.random() < 0.2:
        revision = replace(revision, start=max(revision.start + rng.choice([-1, 1, 2]), 0))
    if rng.random() < 0.5:
        revision = replace(revision, tag=revision.tag + 1, cpu=rng.choice([revision.cpu] * 3 + [100, 300]))
    if rng.random() < 0.3:
        revision = replace(revision, partition=rng.randint(0, revision.replicas))
    return replace(revision, on_delete=rng.random() < 0.1)
