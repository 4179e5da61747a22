"""Waits for slow pods are timed, and held against their deadlines. Each doubt has a twin that passes."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import annotated, patched
from tests.support.moving_clusters import (
    HOURS,
    IN_PLACE,
    NODES,
    OLD,
    ask,
    deployment,
    hosts,
    pods_deleted,
    revision,
    spec,
    tainted_node,
    web,
    worker,
    workers,
)

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WEB = deployment("web", hosts(3))


def findings_about_time(report):
    return [finding for finding in report["findings"] if finding["code"] in ("under-way", "long-wait")]


def outcome(report):
    """Return the verdict, and tell a doubt about a wait and a warning from the others."""
    findings = findings_about_time(report)
    if any(
        finding["narrowerId"] and finding["weight"] == "unknown" and not finding["accepted"] for finding in findings
    ):
        return "doubt"
    is_warned = any(finding["code"] == "long-wait" for finding in findings)
    return "warning" if is_warned and report["verdict"] == "yes" else report["verdict"]


def live(manifest, nodes):
    observed = s.observed(manifest, OLD, replicas=len(nodes))
    return [observed, *revision(observed, "old", observed["spec"]["template"]["spec"], nodes)]


def job(deadline):
    template = {"metadata": {"labels": {"app": "backfill"}}, "spec": spec(restartPolicy="Never")}
    fields = {"template": template} | ({"activeDeadlineSeconds": deadline} if deadline else {})
    return m.manifest("batch/v1", "Job", "backfill", m.NAMESPACE, spec=fields)


@pytest.mark.parametrize(
    ("grace", "deadline", "expected"),
    [(540, 60, "doubt"), (540, 570, "yes"), (540, None, "yes"), (900, None, "doubt"), (900, 1800, "yes")],
)
@pytest.mark.parametrize("is_terminating", [False, True], ids=["scaled down", "already terminating"])
def test_job_waits_until_its_own_deadline(is_terminating, grace, deadline, expected):
    neighbors = pods_deleted(workers(6, 3600, replicas=0), -grace / 60) if is_terminating else workers(6, grace)
    release = [job(deadline)] if is_terminating else [worker(5, grace), job(deadline)]

    assert outcome(ask("gate", [*WEB, *neighbors], release)) == expected


@pytest.mark.parametrize(
    "options",
    [
        "--scale shop/deploy/worker=5",
        "--delete shop/deploy/worker",
        "--scale shop/deploy/worker=5 --effects immediate",
    ],
)
@pytest.mark.parametrize(("grace", "expected"), [(900, "doubt"), (500, "yes")])
def test_flags_remove_pods_on_the_clock(options, grace, expected):
    assert outcome(ask(f"simulate {options}", [*WEB, *workers(6, grace)], [web(4)])) == expected


@pytest.mark.parametrize("command", ["simulate", "gate", "drain d1"])
def test_recreated_pods_wait_from_when_they_can_be_created(command):
    release = [worker(6, tag=2, strategy={"type": "Recreate"})]

    cluster = [*WEB, *workers(6), tainted_node("d1", "example.com/reserved")]

    assert outcome(ask(command, cluster, release)) == "yes"
    assert outcome(ask(f"{command} --rollout recreate", cluster, [worker(6, tag=2)])) == "yes"


def in_wave(number, manifest):
    return annotated(manifest, {"argocd.argoproj.io/sync-wave": str(number)})


def test_later_wave_waits_for_a_slow_rollout_without_missing_its_own_deadline():
    release = [in_wave(0, worker(6, cpu=10, tag=2, strategy={"type": "Recreate"})), in_wave(1, web(8))]

    assert outcome(ask("gate", [*WEB, *workers(6)], release)) == "yes"


def sized(name, cpu, grace=30, replicas=1):
    return m.deployment(name, replicas, m.pod_spec(cpu, terminationGracePeriodSeconds=grace))


def on_two_nodes(command, cluster, release):
    nodes = [patched(s.node(name), status={"allocatable": {"cpu": "2"}}) for name in ("a1", "b1")]
    cluster = [*nodes, m.pdb("none", minAvailable=1), *cluster]
    return cli.ask_json(f"{command} --no-fixes", cluster, release, exit_codes=cli.ANY_VERDICT).report


def test_whole_grace_period_turns_no_failure_into_a_pass():
    cluster = [*live(sized("slow", 2000, 500), ["a1"]), *live(sized("half", 1000), ["b1"])]
    release = [sized("slow", 2000, 500, replicas=0), sized("small", 1000), sized("large", 2000)]

    assert on_two_nodes("gate", cluster, [in_wave(*entry) for entry in enumerate(release)])["verdict"] != "yes"


@pytest.mark.parametrize(("small_count", "expected"), [(1, "doubt"), (0, "yes")])
def test_early_exit_lets_a_small_pod_take_the_place_of_a_large_one(small_count, expected):
    old = [*live(sized("big", 2000, 500), ["a1"]), *live(sized("half", 1000, 120), ["b1"])]
    release = [sized("big", 2000, 500, replicas=0), sized("half", 1000, 120, replicas=0)]
    release += [sized("small", 1000, replicas=small_count), sized("large", 2000)]

    assert outcome(on_two_nodes("gate", [*old, *live(sized("fixed", 1000), ["b1"])], release)) == expected


# A change, and the cluster without it

IN_PLACE_WORKERS = live(worker(6, strategy=IN_PLACE), hosts(6))
RESTART = worker(6, tag=2, strategy=IN_PLACE)


def with_deadline(manifest, seconds):
    return patched(manifest, spec={"progressDeadlineSeconds": seconds})


@pytest.mark.parametrize(
    ("options", "expected"), [("", "doubt"), ("--only-new", "warning"), ("--base old.json", "warning")]
)
def test_wait_of_any_restart_stops_no_change(options, expected):
    report = ask(f"gate {options}", [*WEB, *IN_PLACE_WORKERS], [RESTART], old=[worker(6, strategy=IN_PLACE)])

    assert outcome(report) == expected


NEW_WAITS = {
    "a restart would be stuck": (
        live(worker(6, strategy={"rollingUpdate": {"maxUnavailable": 0}}), hosts(6)),
        [RESTART],
    ),
    "a restart has the capacity": (workers(3), [worker(3, cpu=2400, tag=2, strategy=IN_PLACE)]),
    "another workload waits": (IN_PLACE_WORKERS, [worker(5, strategy=IN_PLACE), web(4)]),
}


@pytest.mark.parametrize(("neighbors", "release"), NEW_WAITS.values(), ids=NEW_WAITS)
def test_wait_that_a_change_brings_is_a_doubt(neighbors, release):
    assert outcome(ask("gate --only-new", [*WEB, *neighbors], release)) == "doubt"


@pytest.mark.parametrize(("old_deadline", "expected"), [(2 * HOURS, "doubt"), (3600, "doubt"), (600, "warning")])
def test_shorter_deadline_makes_a_wait_new(old_deadline, expected):
    old = with_deadline(worker(6, strategy=IN_PLACE), old_deadline)

    assert outcome(ask("gate --base old.json", [*WEB, *IN_PLACE_WORKERS], [RESTART], old=[old])) == expected


def test_fix_that_brings_a_wait_is_not_plainly_tested():
    stuck = {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}

    def doubts(grace):
        cluster = [*NODES, *WEB, *live(worker(6, grace, strategy=stuck), hosts(6))]
        report = cli.ask_json("gate", cluster, [worker(6, grace, tag=2, strategy=stuck)]).report
        return {bool(fix["doubt"]) for fix in report["fixes"] if "maxUnavailable" in str(fix["changes"])}

    assert (doubts(HOURS), doubts(30)) == ({True}, {False})


def test_larger_quota_is_a_tested_step():
    def report(*options):
        cluster = [*NODES, *workers(2), m.quota({"pods": "3"})]
        return cli.ask_json("gate", cluster, [worker(2, tag=2)], *options, exit_codes=cli.ANY_VERDICT).report

    assert outcome(report()) == "doubt"
    assert report()["fixes"][0]["changes"][0]["patch"][0]["value"] == "4"
    assert outcome(report("--allow-caveat", "quota-backoff")) == "doubt"  # another check has that id
    assert outcome(report("--allow-caveat", "long-wait")) != "doubt"


# Losses and drains


def api(tag=1, cpu=1200):
    return m.deployment("api", 1, spec(cpu, tag, priorityClassName="urgent"))


def with_victims(grace):
    """Return a full cluster, in which the replacement of api has to preempt a pod that nothing replaces."""
    victims = [
        s.pod(f"batch-{index}", on=node, spec=spec(terminationGracePeriodSeconds=grace))
        for index, node in enumerate(hosts(8, first=1))
    ]
    manifest, replica_set, pod = live(api(), ["a1"])
    return [m.priority_class("urgent", 1000), manifest, replica_set, patched(pod, spec={"priority": 1000}), *victims]


@pytest.mark.parametrize("command", ["gate --survive nodes=1", "gate --survive nodes=1 --jobs 2", "check --jobs 2"])
@pytest.mark.parametrize(("grace", "expected"), [(3600, "doubt"), (300, "yes")])
@pytest.mark.rotates("command")
def test_trial_waits_for_its_victim(command, grace, expected):
    report = ask(command, with_victims(grace))

    assert outcome(report) == expected


def test_victim_that_the_same_loss_preempts_without_the_change_is_a_warning():
    report = ask("gate --survive nodes=1 --only-new", with_victims(3600), [m.deployment("tiny", 1, spec(10))])

    assert outcome(report) == "warning"


def test_spare_capacity_is_judged_once_the_old_pods_are_gone():
    cluster = [*WEB, *workers(3)]

    assert outcome(ask("gate --survive nodes=1", cluster, [worker(3, tag=2)])) == "yes"
    assert (
        outcome(ask("gate --survive nodes=1", [*WEB, *pods_deleted(workers(3, replicas=0), -300)], [web(6)])) == "yes"
    )


@pytest.mark.parametrize(("minutes_left", "expected"), [(300, "doubt"), (5, "yes")])
def test_gate_without_a_change_is_about_the_present(minutes_left, expected):
    cluster = [*WEB, *pods_deleted(workers(6, replicas=0), -minutes_left)]

    assert outcome(ask("gate --survive nodes=1", cluster)) == expected


# Acceptance and advice


@pytest.mark.parametrize("caveat", ["long-wait", "under-way"])
def test_doubt_can_be_accepted(caveat):
    assert ask(f"gate --allow-caveat {caveat}", [*WEB, *workers(6)], [worker(5), web(4)])["verdict"] == "yes"
    assert (
        ask(f"drain a1 --allow-caveat {caveat}", [*WEB, *pods_deleted(workers(6, replicas=0), -300)])["verdict"]
        == "yes"
    )


@pytest.mark.parametrize("command", ["gate", "capacity shop/deploy/web --target 1"])
def test_narrower_id_accepts_no_dead_node(command):
    dead = tainted_node("d1", "node.kubernetes.io/unreachable", effect="NoExecute")
    leaving = pods_deleted(workers(1, replicas=0), -300)
    cluster = [*WEB, *deployment("engine", hosts(5, first=1)), *leaving, dead, *deployment("db", ["d1"])]

    report = ask(f"{command} --allow-caveat long-wait", cluster, [web(4)] if command == "gate" else [])

    assert report["verdict"] == "unknown"
    assert [each["objects"][0]["name"] for each in findings_about_time(report) if not each["accepted"]] == ["d1"]


@pytest.mark.parametrize("is_terminating", [False, True])
def test_doubt_names_both_pods_and_advises_waiting_only_for_one_that_terminates(is_terminating):
    neighbors = pods_deleted(workers(6, replicas=0), -300) if is_terminating else workers(6)

    (doubt,) = findings_about_time(ask("gate", [*WEB, *neighbors], [web(4), *[worker(5)] * (not is_terminating)]))

    assert [obj["name"].split("-")[0] for obj in doubt["objects"]] == ["worker", "web"]
    assert doubt["nextStep"].startswith("Wait") == is_terminating
    assert (" cpu" in doubt["nextStep"]) != is_terminating
