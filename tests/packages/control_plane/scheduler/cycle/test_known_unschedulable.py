"""The cached answer that a pod fits nowhere follows pods, cordons and lost nodes."""

import random

from kschedctl.control_plane.scheduler.cycle.evaluation import evaluate_filters
from tests.support.builders import enter, made, node, pod, session

SPREAD = {
    "maxSkew": 1,
    "topologyKey": "topology.kubernetes.io/zone",
    "whenUnsatisfiable": "DoNotSchedule",
    "labelSelector": {"matchLabels": {"app": "web"}},
}


def test_cached_answer_equals_the_filters():
    rng = random.Random(1)
    answers = []
    loaded = session(node("a", "a", cordoned=True), node("b", "b"), node("c", "c"), score_single=False)
    cluster = loaded.cluster
    scheduler = loaded.scheduler
    waiting = enter(loaded, pod("waiting", labels={"app": "web"}, cpu="1", topologySpreadConstraints=[SPREAD]))
    scheduler.decide(waiting, cluster)
    marks = []
    for step in range(300):
        rows = cluster.present.order.tolist()
        row = rng.choice(rows)
        action = rng.choice(["add"] * 4 + ["cordon", "lose", "undo", "undo", "undo"])
        if action == "undo" or len(marks) > 8:
            while marks and rng.random() < 0.7:
                cluster.undo_to(marks.pop())
        else:
            marks.append(cluster.mark())
            name = cluster.nodes.names[row]
            if action == "add":
                cluster.assume(
                    enter(loaded, pod(f"p{step}", labels={"app": rng.choice(["web"] * 3 + ["db"])})).id, row
                )
            elif action == "cordon":
                cluster.patch_nodes([made(node(name, name, cordoned=not cluster.nodes.unschedulable[row]))])
            elif len(rows) > 1 and not cluster.usage.pods[row]:
                cluster.lose_nodes([row])
        fits = evaluate_filters(scheduler.framework("default-scheduler"), waiting, cluster, None).feasible_mask.any()
        answers.append(scheduler.is_known_unschedulable(waiting, cluster))
        assert answers[-1] == (not fits), step
    assert 30 < sum(answers) < 270
