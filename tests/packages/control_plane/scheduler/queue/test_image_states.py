"""Stale image states after nodes are added, updated or removed."""

from tests.support.builders import node, pod
from tests.support.timed_runs import ScriptedRun

MIB = 1 << 20


def with_image(name, mib):
    return node(name, images=[{"names": ["app:latest"], "sizeBytes": mib * MIB}])


def busy(name):
    """Build a pod that lowers its node's score by less than 60."""
    return pod(f"low-{name}", on=name, cpu="2400m", memory="4915Mi")


def empty(*names):
    return [node(name) for name in names]


def seen(story):
    """Return the image's size in MiB and, for each node that has it, the node count that this node reports."""
    spread = story.run.cache.cluster.nodes.images["app:latest"]
    counts = (
        [len(spread.rows)] * len(spread.rows) if spread.snapshot_node_counts is None else spread.snapshot_node_counts
    )
    names = story.run.cache.cluster.nodes.names
    return spread.size // MIB, {names[row]: int(n) for row, n in zip(spread.rows, counts, strict=True)}


def test_image_size_from_the_first_node_outlives_that_node():
    script = ScriptedRun(with_image("a", 40), empty("b"), with_image("c", 900)).delete(0, "Node", "a")
    assert seen(script.create(1, pod("x")).play()) == (40, {"c": 1})
    assert script.nodes["x"] == "b"


def test_image_size_resets_once_no_node_has_the_image():
    script = ScriptedRun(with_image("a", 100), empty("b")).delete(0, "Node", "a").create(1, with_image("c", 900))
    assert seen(script.create(2, pod("x")).play()) == (900, {"c": 1})
    assert script.nodes["x"] == "c"


def test_node_that_pulls_an_image_later_does_not_change_its_size():
    script = ScriptedRun(empty("a"), with_image("b", 700)).create(0, pod("x"))
    script.change(1, "Node", "a", {"status.images": [{"names": ["app:latest"], "size_bytes": 300 * MIB}]})
    assert seen(script.create(2, pod("y")).play())[0] == 700


def test_updating_the_only_node_with_an_image_refreshes_its_size():
    script = ScriptedRun(with_image("a", 100), with_image("c", 900)).delete(0, "Node", "a")
    script.change(1, "Node", "c", {"spec.unschedulable": False}).create(2, pod("x"))
    assert seen(script.play())[0] == 900


def test_image_node_count_stays_stale_until_the_node_changes():
    script = ScriptedRun(with_image("a", 900), with_image("b", 900), busy("b"), empty("c"))
    script.create(0, pod("first", nodeSelector={"kubernetes.io/hostname": "c"})).delete(10, "Node", "a")
    assert seen(script.create(11, pod("x")).play())[1] == {"b": 2}
    assert script.nodes["x"] == "b"


def test_binding_a_pod_refreshes_the_image_node_count_of_its_node():
    script = ScriptedRun(with_image("a", 900), with_image("b", 900), busy("b"), empty("c"))
    script.create(0, pod("first", nodeSelector={"kubernetes.io/hostname": "c"})).delete(10, "Node", "a")
    script.create(11, pod("second", nodeSelector={"kubernetes.io/hostname": "b"}))
    assert seen(script.create(12, pod("x")).play())[1] == {"b": 1}
    assert script.nodes["x"] == "c"
