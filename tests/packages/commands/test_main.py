"""The CLI entry point: version, help, names, and minimal imports at startup."""

import subprocess
import sys
from functools import cache
from importlib import import_module
from pathlib import Path

import pytest

from commands.program import COMMAND_SUMMARIES, program_name
from kschedctl import __version__
from kschedctl.diagnosis.findings.registry import SIMULATION_TOPICS

ROOT = Path(__file__).parents[3]


def test_version_flag_prints_version(run):
    result = run("--version")
    assert (result.code, result.out) == (0, f"kschedctl {__version__}\n")


def test_help_lists_every_command(run):
    result = run("--help")
    assert result.code == 0
    for verb, line in COMMAND_SUMMARIES.items():
        assert verb in result.out
        assert " ".join(line.split()[:3]) in result.out


@pytest.mark.parametrize("verb", COMMAND_SUMMARIES)
def test_every_command_has_help_and_a_module(run, verb):
    assert import_module(f"commands.{verb.replace('-', '_')}").app
    result = run(verb, "--help")
    assert result.code == 0
    assert f"Usage: kschedctl {verb}" in result.out


@pytest.mark.parametrize("arguments", [("nope",), ("--nope",), ("explain", "--nope")])
def test_unknown_command_or_flag_is_a_usage_error(run, arguments):
    result = run(*arguments)
    assert result.code == 2
    assert "nope" in result.err
    assert "--help" in result.err


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/usr/bin/kschedctl", "kschedctl"),
        ("/home/me/.krew/bin/kubectl-whatif", "kubectl whatif"),
        ("/work/kschedctl/__main__.py", "kschedctl"),
    ],
)
def test_program_name_follows_executable_name(path, name):
    assert program_name(path) == name


def test_ctrl_c_during_import_exits_130_without_traceback():
    code = (
        "import sys\n"
        "class Interrupted:\n"
        "    def find_spec(self, name, path=None, target=None):\n"
        "        if name == 'typer': raise KeyboardInterrupt\n"
        "sys.meta_path.insert(0, Interrupted())\n"
        "from commands.main import run\n"
        "run(['--help'])"
    )
    result = subprocess.run([sys.executable, "-c", code], cwd=ROOT, capture_output=True, check=False, text=True)

    assert (result.returncode, result.stdout, result.stderr) == (130, "", "interrupted\n")


@cache
def modules_imported_by(*arguments):
    code = (
        "import atexit, sys; atexit.register(lambda: print(*sys.modules, file=sys.stderr))\n"
        "from commands.main import run; run()"
    )
    result = subprocess.run(
        [sys.executable, "-c", code, *arguments], cwd=ROOT, capture_output=True, text=True, check=True
    )
    modules = set(result.stderr.split())
    assert "typer" in modules
    return modules


@pytest.mark.parametrize("module", ["numpy", "rich", "yaml", "msgspec", "kubernetes", "networkx", "jsonschema"])
def test_help_imports_nothing_heavy(module):
    assert module not in modules_imported_by("--help")


@pytest.mark.parametrize(
    "module",
    [
        "kubernetes",
        "networkx",
        "jsonschema",
        "hashlib",
        "numpy.ma",
        "kschedctl.control_plane.scheduler.dra.cel",
        "kschedctl.control_plane.scheduler.gangs.queue_run",
        "kschedctl.control_plane.scheduler.preemption.select_victims",
        "kschedctl.operations.simulate.api",
        "kschedctl.reports.explain.charts",
        "kschedctl.reports.simulate.model",
        "kschedctl.control_plane.scheduler.queue.event_loop",
        "kschedctl.control_plane.scheduler.cycle.evaluation_cache",
        "kschedctl.control_plane.scheduler.queue.api_server",
        "kschedctl.simulation.simulator",
        "kschedctl.simulation.nodes.lifecycle",
        "kschedctl.simulation.eviction.disruption_budgets",
        "kschedctl.simulation.state.api_state",
        "kschedctl.whatif.changes.changes",
    ],
)
def test_explain_imports_nothing_that_it_does_not_use(module):
    files = ("fixtures/quickstart/pod.yaml", "-c", "fixtures/quickstart/cluster.yaml")
    assert module not in modules_imported_by("explain", *files)


@pytest.mark.parametrize(
    ("package", "allowed"),
    [
        ("control_plane.kueue", set()),
        (
            "diagnosis.causes",
            {"base", "naming", "reasons", "resources", "resources.request_parts", "steps.suspect"}
            | {"steps", "steps.costs", "steps.edits", "steps.fix_keys", "steps.kinds", "steps.step"},
        ),
        ("diagnosis.advice", {"best_effort", "fix", "search_limits"}),
        ("live", set()),
        ("parallel", set()),
        ("control_plane.autoscaling", {"cluster_autoscaler", "cluster_autoscaler.detection", "results", "settings"}),
        ("control_plane.scheduler.plugins.queueing_hints", set()),
        ("simulation.controllers", {"controller", "gate_owners", "kueue", "registry"}),
        ("whatif.capacity", set()),
        ("whatif.disruption", set()),
        ("whatif.node_planning", set()),
        ("whatif.scenarios", set()),
    ],
)
def test_explain_imports_little_of_the_packages_for_other_commands(package, allowed):
    modules = modules_imported_by("explain", "fixtures/quickstart/pod.yaml", "-c", "fixtures/quickstart/cluster.yaml")
    prefix = f"kschedctl.{package}."
    assert {module.removeprefix(prefix) for module in modules if module.startswith(prefix)} <= allowed


def test_explain_imports_no_checks_of_simulations():
    modules = modules_imported_by("explain", "fixtures/quickstart/pod.yaml", "-c", "fixtures/quickstart/cluster.yaml")
    assert not modules & {f"kschedctl.diagnosis.findings.checks.{topic}" for topic in SIMULATION_TOPICS}
