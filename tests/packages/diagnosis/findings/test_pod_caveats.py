"""Every command reports the caveats of its pods."""

import pytest

from tests.support.mutated_workloads import container, deployment, messages, nodes, running, scaled_object
from tests.support.own_formats import caveats

COMMANDS = ["explain", "preempt", "capacity", "simulate"]
TYPO = {"containers": [container() | {"resources": {"requests": {"cpu": "1", "memory": "512m"}}}]}


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize(("name", "fallback", "count"), [("web", 13, 1), ("web", 2, 0), ("other", 13, 0)])
def test_keda_fallback_above_manifest_replicas_is_a_caveat(ask, command, name, fallback, count):
    cluster = [*nodes(), scaled_object(fallback={"replicas": fallback})]
    _, report = ask(f"{command} m.json -c c.json", c=cluster, m=deployment(2, name))
    assert len(messages(report, "keda-fallback")) == count


@pytest.mark.parametrize("command", ["explain deploy/web", "explain pod/web-abc-0", "capacity deploy/web"])
def test_keda_fallback_of_a_running_workload_is_an_informational_caveat(ask, command):
    _, report = ask(f"{command} -c c.json", c=[*nodes(), *running(), scaled_object(fallback={"replicas": 13})])
    assert "Deployment default/web to 13" in messages(report, "keda-fallback")[0]
    assert "keda-fallback" not in caveats(report)


@pytest.mark.parametrize("command", COMMANDS)
def test_new_memory_request_in_millibytes_is_uncertain(ask, command):
    code, report = ask(f"{command} m.json -c c.json", c=[*nodes(), *running()], m=deployment(2, pod=TYPO))
    assert code == 0
    assert caveats(report).count("memory-in-millibytes") == 1


def test_existing_millibyte_request_does_not_fail_a_drain(ask):
    _, report = ask("drain a -c c.json", c=[*nodes(), *running(template=TYPO)])
    assert messages(report, "memory-in-millibytes")
    assert "memory-in-millibytes" not in caveats(report)


@pytest.mark.parametrize(("image", "counts"), [("example.com/app:2", False), ("example.com/other:1", True)])
def test_new_image_tag_does_not_make_a_millibyte_request_new(ask, image, counts):
    old, new = ({"containers": [TYPO["containers"][0] | {"image": name}]} for name in ("example.com/app:1", image))
    _, report = ask("simulate -f m.json -c c.json", c=[*nodes(), *running(template=old)], m=deployment(2, pod=new))
    assert ("memory-in-millibytes" in caveats(report)) == counts
