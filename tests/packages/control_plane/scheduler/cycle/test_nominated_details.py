"""If nominated pods cause a node's rejection, the details include their requests and say so."""

from tests.support.builders import decide, node, pod, rejections, session


def details(*waiting):
    loaded = session(node("n1", cpu="4"), *waiting)
    decision = decide(loaded, pod("a", cpu="3"))
    return rejections(decision), [detail.text for detail in decision.row_details(0)]


def test_insufficient_cpu_detail_names_the_nominated_pod():
    assert details(pod("b", cpu="2", priority=5, nominated="n1")) == (
        {"n1": "Unschedulable NodeResourcesFit: Insufficient cpu"},
        ["Insufficient cpu: requests 3, 2 of 4 free (counting nominated pod default/b)"],
    )


def test_insufficient_cpu_detail_names_all_nominated_pods():
    waiting = (pod(name, cpu="1", priority=5, nominated="n1") for name in "bc")
    assert details(*waiting)[1] == [
        "Insufficient cpu: requests 3, 2 of 4 free (counting nominated pods default/b and default/c)"
    ]


def test_nominated_pods_are_omitted_if_the_node_fails_without_them():
    assert details(pod("b", cpu="1", priority=5, nominated="n1"), pod("c", "n1", cpu="2"))[1] == [
        "Insufficient cpu: requests 3, 2 of 4 free"
    ]
