"""The index of conflicts finds the same pods as a comparison of all pairs."""

import random

from kschedctl.whatif.disruption.conflicts import Conflicts, may_conflict
from tests.support import manifests as m
from tests.support.builders import node, pod, session


def random_pod(rng, name):
    def rule():
        operator = rng.choice(["In", "In", "In", "NotIn", "Exists"])
        values = [] if operator == "Exists" else rng.sample("abcd", rng.randint(1, 2))
        return {"key": rng.choice(["app", "app", "tier", m.ZONE]), "operator": operator, "values": values}

    terms = [
        {"topologyKey": m.HOSTNAME, "labelSelector": {"matchExpressions": [rule() for _ in range(rng.randint(0, 2))]}}
        for _ in range(rng.choice([0, 0, 0, 1, 2]))
    ]
    labels = {key: rng.choice("abcd") for key in ("app", "tier") if rng.random() < 0.8}
    obj = pod(name, "n0", labels=labels)
    obj["spec"]["affinity"] = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}
    if rng.random() < 0.1:
        obj["spec"]["containers"][0]["ports"] = [{"containerPort": 80, "hostPort": 80}]
    if rng.random() < 0.1:
        obj["spec"]["volumes"] = [{"name": "disk", "gcePersistentDisk": {"pdName": "disk"}}]
    return obj


def test_index_agrees_with_all_pairs():
    rng = random.Random(0)
    cluster = session(node("n0"), [random_pod(rng, f"p{index}") for index in range(120)]).cluster
    classes = list(cluster.pods.classes.since(0))
    for copied_labels in ((), (m.ZONE,)):
        conflicts = Conflicts(classes, copied_labels)
        rivals = [
            [index for index, other in enumerate(classes) if may_conflict(own, other, copied_labels)]
            for own in classes
        ]

        assert list(map(conflicts.rivals_of, classes)) == rivals
        assert 0 < sum(map(len, rivals)) < len(classes) ** 2 * 0.75
