"""Short Jobs and the runs of CronJobs must fit, but neither take nor free lasting spare capacity."""

import pytest

from tests.support import cases
from tests.support import manifests as m
from tests.support.pull_requests import app, job, resource

NODES = [m.node(name, "a") for name in ("a1", "a2", "a3")]
SURVIVE = ("--survive", "nodes=1", "--fail-mode", "gone")
UTILIZATION = ("--max-utilization", "cpu=70%")
LIMITS = pytest.mark.parametrize("limit", [SURVIVE, UTILIZATION])


def migration(cpu=1000, name="migrate", pod_fields=(), **fields):
    result = job(name, m.pod_spec(cpu, **dict(pod_fields)))
    result["spec"] |= fields
    return result


def nightly(pods=7, **fields):
    template = {"spec": migration(parallelism=pods)["spec"]}
    return resource("batch/v1", "CronJob", "report", schedule="@daily", jobTemplate=template, **fields)


def premises(result):
    return " ".join(text for each in result["expectations"] for item in each["findings"] for text in item["premises"])


@pytest.fixture
def change(gate):
    return lambda base, head, *flags, **options: gate(base, head, "--no-fixes", *flags, nodes=NODES, **options)


@LIMITS
@pytest.mark.parametrize(
    ("later", "is_running"), [([], False), ([], True), ([nightly(1)], False), ([nightly(suspend=True)], False)]
)
def test_runs_do_not_pay_for_lasting_replicas(change, limit, later, is_running):
    base = [app("web", 4, 1000), nightly(concurrencyPolicy="Forbid")]
    running = base if is_running else base[:1]

    done, result = change(base, [app("web", 9, 1000), *later], *limit, running=running)
    assert done.code == 1
    assert "shop/report" in premises(result)
    assert change(base, [app("web", 7, 1000), *later], *limit, running=running)[0].code == 0


@LIMITS
def test_replicas_do_not_pay_for_larger_runs(change, limit):
    base = [app("web", 8, 1000), nightly(1)]

    assert change(base, [app("web", 7, 1000), nightly(4)], *limit, running=base[:1])[0].code == 1


@LIMITS
@pytest.mark.parametrize("flags", [(), ("--only-new",), None])
def test_short_job_takes_no_lasting_capacity(change, limit, flags):
    base = [app("web", 8, 1000)]
    head = [*base, migration(activeDeadlineSeconds=600)]

    assert change(base, head, *limit, *(flags or ()), with_base=flags is None)[0].code == 0


@LIMITS
@pytest.mark.parametrize(
    "lasting",
    [migration(), migration(activeDeadlineSeconds=601), migration(pod_fields={"activeDeadlineSeconds": 60})],
)
def test_other_job_counts_and_is_named(change, limit, lasting):
    base = [app("web", 8, 1000)]
    done, result = change(base, [*base, lasting], *limit)

    assert done.code == 1
    assert "shop/migrate" in premises(result)
    assert "shop/migrate" in done.out


@pytest.mark.parametrize(("replicas", "cpu"), [(8, 4500), (12, 1000)])
def test_short_job_must_fit_beside_the_release(change, replicas, cpu):
    head = [migration(cpu, activeDeadlineSeconds=60), app("web", replicas, 1000)]

    assert change([app("web", 8, 1000)], head)[0].code == 1


@LIMITS
def test_running_short_job_does_not_pay_for_lasting_replicas(change, limit):
    base = [app("web", 8, 1000), migration(activeDeadlineSeconds=60)]

    assert change(base, [app("web", 9, 1000)], *limit)[0].code == 1


@pytest.mark.parametrize(("cpu", "flags", "count"), [(100, (), 1), (100, ("--only-new",), 1), (200, (), 0)])
def test_screen_counts_the_run_of_a_cron_job_only_if_it_is_changed(gate, cpu, flags, count):
    base = [app("web", 2), cases.cron_job(100)]

    done, result = gate(base, [app("web", 4), cases.cron_job(cpu)], "--no-fixes", *flags, with_base=not flags)

    assert (result["simulation"]["placed"], result["unchangedRunPods"]) == (3, count)
    assert f"all {3 - count} pods scheduled" in done.out
