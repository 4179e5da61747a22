"""ImageLocality."""

import pytest

from kschedctl.control_plane.scheduler.framework.versions.v1_34 import VERSION as V1_34
from kschedctl.control_plane.scheduler.framework.versions.v1_36 import VERSION as V1_36
from tests.support.builders import column, decide, made, node, pod, session

MIB = 1024 * 1024


def holding(name, *images):
    """Build a node with images given as `(name, MiB)`."""
    return node(name, images=[{"names": [image], "sizeBytes": int(size * MIB)} for image, size in images])


def scores(nodes, *images, version=V1_36, **spec):
    containers = [{"name": f"c{i}", "image": image} for i, image in enumerate(images)]
    decision = decide(session(nodes, version=version), pod("p", containers=containers, **spec))
    return column(decision, "ImageLocality")


@pytest.mark.parametrize(
    ("size", "holders", "of", "score"),
    [
        pytest.param(250, 1, 2, 10, id="on one of two"),
        pytest.param(30, 1, 3, 0, id="below the threshold"),
        pytest.param(3000, 2, 2, 100, id="clamped"),
    ],
)
def test_score_scales_with_image_size_and_share_of_nodes(size, holders, of, score):
    nodes = [holding(f"n{i}", ("img:1", size)) if i < holders else node(f"n{i}") for i in range(of)]
    assert scores(nodes, "img:1") == {f"n{i}": score if i < holders else 0 for i in range(of)}


def test_sizes_of_multiple_images_add_up():
    both = (("a:1", 600), ("b:1", 40))
    first = (("a:1", 600),)
    nodes = [holding("n0", *both), holding("n1", *first), node("n2")]
    assert scores(nodes, "a:1", "b:1")["n0"] == 19


@pytest.mark.parametrize(
    ("asked", "listed"),
    [
        pytest.param("img", "img:latest", id="no tag"),
        pytest.param("reg:5000/a/b", "reg:5000/a/b:latest", id="a port is no tag"),
        pytest.param("img@sha256:abc", "img@sha256:abc", id="digest"),
    ],
)
def test_untagged_pod_image_matches_latest_and_digest_matches_exactly(asked, listed):
    assert scores([holding("n0", (listed, 3000))], asked) == {"n0": 100}


def test_untagged_image_name_on_a_node_does_not_match_latest():
    assert scores([holding("n0", ("img", 3000))], "img") == {"n0": 0}


@pytest.mark.parametrize(
    ("sizes", "score"),
    [
        pytest.param([2**63 - 1], 0, id="a float above int64 becomes the smallest int64"),
        pytest.param([2**62, 2**62], 0, id="a sum that wraps"),
        pytest.param([2**62], 100, id="large"),
        pytest.param([-1], 0, id="negative"),
    ],
)
def test_overflowing_or_negative_image_sizes_score_zero(sizes, score):
    images = [{"names": [f"img:{i}"], "sizeBytes": size} for i, size in enumerate(sizes)]
    asked = [f"img:{i}" for i in range(len(sizes))]
    assert scores([node("n0", images=images)], *asked) == {"n0": score}


def test_image_size_from_the_first_node_is_used_for_all_nodes():
    nodes = [holding("n0", ("img:1", 30)), holding("n1", ("img:1", 900))]
    result = scores(nodes, "img:1")
    assert result == {"n0": 100 * (30 - 23) // (1000 - 23), "n1": 100 * (30 - 23) // (1000 - 23)}


@pytest.mark.parametrize(
    ("after", "size"),
    [
        pytest.param([("n1", 900)], 30, id="it is gone"),
        pytest.param([("n0", 500), ("n1", 900)], 30, id="it reports another size"),
        pytest.param([("n2", 500)], 500, id="so is every other"),
        pytest.param([("n2", 500), ("n1", 900)], 30, id="another one comes first"),
    ],
)
def test_first_reported_image_size_persists_while_any_node_has_it(after, size):
    loaded = session([holding("n0", ("img:1", 30)), holding("n1", ("img:1", 900))])
    loaded.cluster.set_nodes([made(holding(name, ("img:1", size))) for name, size in after])
    assert {spread.size // MIB for spread in loaded.cluster.nodes.images.values()} == {size}


@pytest.mark.parametrize(("version", "score"), [(V1_36, 100), (V1_34, 0)])
def test_image_volumes_count_from_1_36(version, score):
    volume = {"name": "v", "image": {"reference": "data:1"}}
    assert scores([holding("n0", ("data:1", 3000))], "app:1", version=version, volumes=[volume]) == {"n0": score}
