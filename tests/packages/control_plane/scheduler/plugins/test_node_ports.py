"""NodePorts."""

import pytest

from tests.support.builders import U, decide, enter, node, pod, rejections, session

BUSY = f"{U} NodePorts: node(s) didn't have free ports for the requested pod ports"


def container(*ports, name="main", **more):
    return {"name": name, "image": "app", "ports": [port(*p) for p in ports]} | more


def port(number, protocol="TCP", ip=""):
    return {"containerPort": number, "hostPort": number, "protocol": protocol, "hostIP": ip}


def holding(*ports, name="holder", on="n1"):
    return pod(name, on, containers=[container(*ports)])


@pytest.mark.parametrize(
    ("held", "wanted", "free"),
    [
        pytest.param((80,), (80,), False, id="same"),
        pytest.param((80,), (81,), True, id="other port"),
        pytest.param((80, "TCP"), (80, "UDP"), True, id="other protocol"),
        pytest.param((80, "TCP", "127.0.0.1"), (80, "TCP", "127.0.0.2"), True, id="other address"),
        pytest.param((80, "TCP", "127.0.0.1"), (80, "TCP", "127.0.0.1"), False, id="same address"),
        pytest.param((80, "TCP", "127.0.0.1"), (80,), False, id="any address meets one"),
        pytest.param((80,), (80, "TCP", "127.0.0.1"), False, id="one address meets any"),
        pytest.param((80, "TCP", "::"), (80, "TCP", "127.0.0.1"), True, id=":: is an address like others"),
    ],
)
def test_host_ports_conflict_on_same_port_protocol_and_address(held, wanted, free):
    loaded = session(node("n1"), holding(held))
    result = rejections(decide(loaded, pod("p", containers=[container(wanted)])))
    assert result == ({} if free else {"n1": BUSY})


def test_host_ports_within_one_pod_do_not_conflict():
    containers = [container((80,), name="a"), container((80, "TCP", "127.0.0.1"), name="b")]
    assert rejections(decide(session(node("n1")), pod("p", containers=containers))) == {}


@pytest.mark.parametrize(
    ("restart", "counts"), [pytest.param("Always", True, id="sidecar"), pytest.param(None, False, id="plain")]
)
def test_init_containers_hold_ports_only_as_sidecars(restart, counts):
    more = {"restartPolicy": restart} if restart else {}
    holder = pod("holder", "n1", initContainers=[container((80,), name="init", **more)])
    result = rejections(decide(session(node("n1"), holder), pod("p", containers=[container((80,))])))
    assert ("n1" in result) is counts


def test_removing_one_of_two_pods_with_the_same_host_port_frees_it():
    """Two pods hold the port. Once either is removed, the scheduler considers the port free."""
    loaded = session(node("n1"), holding((80,)), holding((80,), name="twin"))
    wanting = enter(loaded, pod("p", containers=[container((80,))]))
    twin = loaded.find("default", "twin")
    assert twin is not None
    start = loaded.cluster.mark()
    loaded.cluster.remove(twin.id)
    assert rejections(loaded.scheduler.decide(wanting, loaded.cluster)) == {}
    loaded.cluster.undo_to(start)
    assert rejections(loaded.scheduler.decide(wanting, loaded.cluster)) == {"n1": BUSY}
