"""Growth that starts no rollout takes spare capacity with each next pod, so a yes must also hold with those."""

import json
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.pull_requests import app, deploy, resource, write

NODES = [m.node(name, "a") for name in ("a1", "a2", "a3")]
CODE = "larger-replacements"
SURVIVE = ("--survive", "nodes=1", "--fail-mode", "gone")
UTILIZATION = ("--max-utilization", "cpu=70%")
LIMITS = pytest.mark.parametrize("limit", [SURVIVE, UTILIZATION], ids=["survive", "utilization"])
ON_DELETE = {"type": "OnDelete"}


def vault(cpu, strategy=ON_DELETE, **spec):
    return [m.stateful_set("vault", 3, m.pod_spec(cpu, **spec), updateStrategy=strategy)]


def agent(cpu):
    return [m.workload("DaemonSet", "agent", m.pod_spec(cpu), updateStrategy=ON_DELETE), app("web", 3, 900)]


def defaulted(cpu):
    limits = [{"type": "Container", "defaultRequest": {"cpu": f"{cpu}m"}}]
    spec = {"containers": [{"name": "main", "image": "example.com/app:1"}]}
    return [resource("v1", "LimitRange", "defaults", limits=limits), m.deployment("web", 3, spec)]


def doubts():
    """Return the workloads of each such doubt in the latest report."""
    caveats = json.loads(Path("report.json").read_text())["findings"]
    return [[obj["name"] for obj in caveat["objects"]] for caveat in caveats if caveat["code"] == CODE]


@pytest.fixture
def change(gate):
    return lambda base, head, *flags, **options: gate(base, head, "--no-fixes", *flags, nodes=NODES, **options)


@LIMITS
@pytest.mark.parametrize(("sized", "name"), [(vault, "vault"), (agent, "agent"), (defaulted, "web")])
@pytest.mark.parametrize("flags", [None, (), ("--only-new",)], ids=["base", "alone", "only new"])
@pytest.mark.usefixtures("certain_answers")
@pytest.mark.rotates("flags")
def test_growth_without_rollout_is_a_doubt_if_it_decides(change, limit, sized, name, flags):
    def ask(cpu):
        return change(sized(500), sized(cpu), *limit, *(flags or ()), with_base=flags is None)

    done, result = ask(2900)

    assert (done.code, result["passed"], doubts()) == (2, True, [[name]])
    assert ask(1000)[0].code == 0


@pytest.mark.usefixtures("certain_answers")
def test_gate_without_spare_capacity_is_not_concerned(change):
    assert change(vault(500), vault(2900))[0].code == 0


@LIMITS
@pytest.mark.usefixtures("certain_answers")
def test_partition_keeps_the_size_of_the_pods_that_it_holds_back(change, limit):
    held = {"type": "RollingUpdate", "rollingUpdate": {"partition": 3}}

    assert change(vault(500, held), vault(2900, held), *limit)[0].code == 0


@pytest.mark.usefixtures("certain_answers")
def test_slow_pods_are_replaced_without_a_wait(change):
    slow = {"terminationGracePeriodSeconds": 7200}

    assert change(vault(2100, **slow), vault(2500, **slow), *UTILIZATION)[0].code == 0


@pytest.mark.usefixtures("certain_answers")
def test_replacement_without_a_node_is_no_saving(change):
    base = [*vault(500), app("web", 3, 2000)]

    change(base, [*vault(2100), base[-1]], *UTILIZATION)

    assert doubts() == [["vault"]]


@pytest.mark.parametrize(
    ("web", "expected"), [(app("web", 1, 100, image="example.com/app:2"), 0), (app("web", 4, 100), 2)]
)
@pytest.mark.usefixtures("certain_answers")
def test_growth_that_was_waiting_counts_on_both_sides(change, web, expected):
    running = [*vault(500), app("web", 1, 100)]

    done, _ = change([*vault(2900), running[-1]], [*vault(2900), web], *UTILIZATION, running=running)

    assert done.code == expected


@pytest.mark.usefixtures("certain_answers")
def test_waiting_growth_does_not_excuse_more_of_it(change):
    change(vault(2900), vault(3000), *UTILIZATION, running=vault(500))
    assert doubts() == [["vault"]]
    assert change(vault(3000), vault(2900), *UTILIZATION, running=vault(500))[0].code == 0


def test_fix_that_holds_only_for_the_old_pods_has_a_doubt(gate):
    base = [*vault(500), app("web", 1, 1000)]

    _, result = gate(base, [*vault(3900), app("web", 8, 1000)], *UTILIZATION, nodes=NODES)

    assert result["fixes"]
    assert all("until the pods of StatefulSet shop/vault" in fix["doubt"] for fix in result["fixes"])


@pytest.mark.parametrize(
    ("flags", "size", "is_in_doubt"),
    [
        (SURVIVE, 2900, True),
        (SURVIVE, 1000, False),
        ((), 2900, False),
        (("--shrink", "--survive", "none"), 2900, True),
        (("--shrink", "--survive", "none"), 600, False),
    ],
)
def test_plan_that_lacks_nodes_for_the_next_pods_is_in_doubt(in_tmp_path, flags, size, is_in_doubt):
    deploy(vault(500), NODES)

    report = cli.run("plan", "-o", "json", "-c", "cluster.json", "-f", write("head.yaml", vault(size)), *flags).report

    assert (CODE in {caveat["code"] for caveat in report["cluster"]["caveats"]}) == is_in_doubt


@LIMITS
@pytest.mark.parametrize(("cpu", "expected"), [(2900, [["web"]]), (1000, [])])
@pytest.mark.usefixtures("certain_answers")
def test_paused_deployment_grows_once_it_is_resumed(change, limit, cpu, expected):
    paused = m.deployment("web", 3, m.pod_spec(cpu), paused=True, strategy={"type": "Recreate"})

    done, _ = change([app("web", 3, 500)], [paused], *limit)

    assert (done.code, doubts()) == (2 if expected else 0, expected)


@pytest.mark.parametrize("command", ["drain a1 --replace", "drain general --replace"])
@pytest.mark.parametrize(("cpu", "verdict"), [(20, "yes"), (5000, "no")])
def test_edited_on_delete_daemon_set_gets_pods_only_on_the_nodes_that_exist(in_tmp_path, command, cpu, verdict):
    deploy(agent(10), NODES)
    arguments = ["-c", "cluster.json", "-f", write("head.yaml", agent(cpu)[:1]), "--no-fixes", "-o", "json"]

    result = cli.run(*command.split(), *arguments, "--allow-caveat", "kind-absent", exit_codes=cli.ANY_VERDICT)

    assert result.report["verdict"] == verdict
