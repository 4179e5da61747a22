"""The first step of a screen makes progress. `follow_steps` runs this law on further inputs."""

import os
import random
from dataclasses import replace

import pytest

from tests.laws.files import write_objects
from tests.laws.first_step import breach_of, follow_first_step
from tests.laws.first_step_exceptions import EXCEPTIONS
from tests.laws.first_step_inputs import gallery_inputs, recorded_inputs
from tests.laws.screens import show
from tests.support import manifests as m

GALLERY, RECORDED = gallery_inputs(), recorded_inputs()
INPUTS = GALLERY | RECORDED
WITH_NEW_DOUBT = ("gallery-LaunchesIntoDeadZone", "gallery-PVCUnusable", "gallery-ReleaseOrder")
SAMPLE = {
    *random.Random(0).sample(sorted(GALLERY), 30),
    *random.Random(0).sample(sorted(RECORDED), 10),
    *WITH_NEW_DOUBT,
    *EXCEPTIONS,
}


@pytest.fixture(autouse=True)
def terminal(in_tmp_path, monkeypatch):
    monkeypatch.setenv("KUBECONFIG", os.devnull)
    monkeypatch.setenv("COLUMNS", "80")


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in SAMPLE else pytest.mark.slow) for name in INPUTS]
)
def test_first_step_makes_progress(name):
    with INPUTS[name]() as command:
        outcome = follow_first_step(command)

    assert bool(outcome.breach) == (name in EXCEPTIONS), outcome.breach or "the exception is outdated"


def simulation_of(*workloads):
    cluster = write_objects("cluster.json", [m.node("n1", "a"), m.manifest("v1", "ServiceAccount", "default", "shop")])
    return f"simulate --allow-caveat no-pods -c {cluster} -f {write_objects('release.json', workloads)}"


MISTYPED = m.deployment("web", 1, m.pod_spec(100, nodeSelector={m.HOSTNAME: "n-1"}))
WITHOUT_ACCOUNT = m.deployment("web", 1, m.pod_spec(100, serviceAccountName="runner"))


def test_manifest_is_edited_in_its_file():
    command = simulation_of(MISTYPED)

    outcome = follow_first_step(command)

    assert (outcome.before.exit_code, outcome.after.exit_code, outcome.breach) == (1, 0, "")
    assert outcome.after.command == command


@pytest.mark.parametrize(("workload", "breach"), [(MISTYPED, "exit code 1"), (WITHOUT_ACCOUNT, "same step")])
def test_step_without_an_effect_breaks_the_law(workload, breach):
    screen = show(simulation_of(workload))

    assert breach_of(screen, screen) == breach
    assert breach_of(screen, replace(screen, text="")) == "error"
