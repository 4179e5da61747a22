"""`--timings` and `--metrics-file`."""

import re

import pytest

QUICKSTART = ("-c", "fixtures/quickstart/cluster.yaml")
VERBS = {
    "explain": ("explain", "fixtures/quickstart/pod.yaml", *QUICKSTART),
    "preempt": ("preempt", "fixtures/quickstart/trainer.yaml", *QUICKSTART),
    "simulate": ("simulate", "fixtures/quickstart/trainer.yaml", *QUICKSTART),
    "capacity": ("capacity", "fixtures/quickstart/pod.yaml", *QUICKSTART),
    "drain": ("drain", "b01", "-c", "fixtures/zone-drain/cluster.yaml"),
}
SAMPLE = re.compile(r'[a-z_]+\{[a-z_]+="[^"]*"(?:,[a-z_]+="[^"]*")*\} [0-9.e+-]+')


@pytest.mark.parametrize("verb", VERBS)
def test_timings_go_to_stderr_and_leave_report_unchanged(run, verb):
    plain = run(*VERBS[verb])
    measured = run(*VERBS[verb], "--timings")
    assert (plain.code, plain.out) == (measured.code, measured.out)
    assert re.search(r"^attempts took ", measured.err, re.MULTILINE)
    assert re.search(r"^Filter +\d+ ", measured.err, re.MULTILINE)
    assert max(map(len, measured.err.splitlines())) <= 80


def test_metrics_file_uses_prometheus_text_format(run, tmp_path):
    path = tmp_path / "run.prom"
    result = run(*VERBS["simulate"], "--metrics-file", str(path))
    assert result.err == ""
    lines = path.read_text().splitlines()
    samples = [line for line in lines if not line.startswith("#")]
    assert [line for line in samples if not SAMPLE.fullmatch(line)] == []
    assert 'scheduler_schedule_attempts_total{profile="default-scheduler",result="scheduled"} 1' in samples
    assert 'scheduler_pending_pods{queue="unschedulable"} 0' in samples
    name = "scheduler_framework_extension_point_duration_seconds"
    count = next(line for line in samples if line.startswith(f'{name}_count{{extension_point="Filter"'))
    last = next(
        line for line in samples if line.startswith(f'{name}_bucket{{extension_point="Filter"') and "+Inf" in line
    )
    assert count.split()[-1] == last.split()[-1]


def test_timings_say_when_there_were_no_scheduling_attempts(run):
    result = run("drain", "worker-1", *QUICKSTART, "--timings")
    assert result.err == "no scheduling attempts, so no plugin ran\n"


def test_unwritable_metrics_file_exits_2(run, tmp_path):
    result = run(*VERBS["drain"], "--metrics-file", str(tmp_path / "no" / "such" / "folder"))
    assert result.code == 2
    assert result.err.startswith("error: ")
