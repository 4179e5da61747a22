"""Shared test setup: sampling, Hypothesis, golden files, and fixtures that run the CLI in process."""

import gc
import io
import json
import math
import os
import signal
import sys
from functools import cache
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from commands import main
from tests.support import cli, kinds
from tests.support import manifests as m
from tests.support.cli import Done
from tests.support.frame_stack import reserve_frame_stack
from tests.support.input_files import write_files
from tests.support.live import clock
from tests.support.own_formats import catalogue, scenario

# Results must not depend on luck or machine speed, so every run uses the same examples and has no deadline.
# Use `pytest --hypothesis-profile explore` to search for new examples.
settings.register_profile(
    "repeatable", derandomize=True, deadline=None, database=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("quick", settings.get_profile("repeatable"), max_examples=20)
settings.register_profile("explore", deadline=None, max_examples=1000)
settings.load_profile("repeatable")

ROOT = Path(__file__).parents[1]

CORPUS_FOLDERS = ("conformance", "live", "controllers", "controllers-1.37")

# NumPy's idle linear algebra threads would compete with the other workers.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")
# A short run of Helm spends a third of its time on collecting garbage.
os.environ.setdefault("GOGC", "400")

# Show the compared values when an assertion of this helper fails.
pytest.register_assert_rewrite("tests.support.twin_clusters")


def pytest_configure(config):
    """Collect garbage in small batches, and let programs under test be interrupted.

    A job that a shell starts in the background ignores interrupts, and so would they.
    """
    for marker in kinds.MARKERS:
        config.addinivalue_line("markers", marker)
    config.addinivalue_line("markers", "golden: compares with a stored file (set for every user of that fixture)")
    if not config.getoption("--all-seeds") and not config.getoption("--hypothesis-profile"):
        settings.load_profile("quick")
        # Hypothesis would parse all our modules for constants to try, and has no setting for that.
        providers.is_local_module_file = lambda path: False
    corpus = config.getoption("--corpus")
    if corpus and not any((corpus / folder).is_dir() for folder in CORPUS_FOLDERS):
        raise pytest.UsageError(f"--corpus: {corpus} has none of the folders {', '.join(CORPUS_FOLDERS)}")
    gc.set_threshold(100_000, 10, 100)
    reserve_frame_stack(pytest.CallInfo.from_call.__func__)  # it calls every collector, fixture and test
    # A failed search for fixes fails a test that runs the program in a subprocess, too.
    os.environ["PYTHONWARNINGS"] = "error:internal error"
    # Recorded snapshots grow old, and no test may depend on the clock.
    os.environ["KSCHEDCTL_MAX_AGE"] = "none"
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


def pytest_addoption(parser):
    parser.addoption(
        "--regenerate", action="store_true", help="rewrite stored outputs and schemas instead of comparing"
    )
    parser.addoption("--worlds", type=int, help="number of random clusters for the tests of equivalent-pod caches")
    parser.addoption("--law-seed", type=int, default=0, help="try the laws on other clusters, questions and changes")
    parser.addoption("--full", action="store_true", help="also run the campaigns and the slow tests")
    parser.addoption("--all-seeds", action="store_true", help="run all generated inputs instead of a sample")
    parser.addoption("--corpus", type=Path, metavar="DIR", help="also replay the recordings in this directory")


def pytest_generate_tests(metafunc):
    """Parametrize `corpus` tests with their recordings, or skip them if there are none."""
    if marker := metafunc.definition.get_closest_marker("corpus"):
        names, find_cases = marker.args
        corpus = metafunc.config.getoption("--corpus")
        cases = list(find_cases(corpus.resolve())) if corpus else []
        skip = pytest.mark.skip(reason="needs recordings from --corpus=DIR")
        metafunc.parametrize(names, cases or [pytest.param(*[None] * len(names), marks=skip, id="no corpus")])


def pytest_itemcollected(item):
    """Let `-m golden` select every test that `--regenerate` affects."""
    if "golden" in item.fixturenames:
        item.add_marker("golden")


def pytest_runtest_setup(item):
    kinds.require_marked_programs(item)


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """Leave out the kinds of test that were not asked for, except the tests that an argument names."""
    if config.getoption("--regenerate"):
        return
    dropped = kinds.left_out(items, is_full=config.getoption("--full"), has_all_seeds=config.getoption("--all-seeds"))
    names = {argument.rpartition("::")[2] for argument in config.args if "::" in argument}
    dropped = {item for item in dropped if names.isdisjoint((item.name, item.originalname))}
    config.hook.pytest_deselected(items=list(dropped))
    items[:] = [item for item in items if item not in dropped]


@pytest.fixture
def sample_size(request):
    """A function that returns a part of a sample's full size, or all of it with `--all-seeds`."""
    is_whole = request.config.getoption("--all-seeds")
    return lambda full, at_least=1: full if is_whole else max(at_least, math.ceil(full / kinds.SAMPLE_DIVISOR))


@pytest.fixture
def sample(request):
    """A function that returns evenly spaced cases of a generated corpus, or all of them with `--all-seeds`."""
    return lambda items: list(items)[:: 1 if request.config.getoption("--all-seeds") else kinds.SAMPLE_DIVISOR]


@pytest.fixture
def without_fixes():
    """Run each command in this process as with `--no-fixes`, for a test that reads no fix and no step."""
    with cli.without_fixes():
        yield


@pytest.fixture(scope="module", autouse=True)
def _freeze_survivors():
    """Keep later garbage collections from rescanning the collected tests, imported modules and caches."""
    gc.collect()
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def _check_each_schema_once():
    """`jsonschema.validate` checks the schema itself on every call, which takes far longer than the document."""
    from jsonschema import Draft202012Validator

    check_schema = Draft202012Validator.check_schema
    check_text = cache(lambda text: check_schema(json.loads(text)))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            Draft202012Validator, "check_schema", staticmethod(lambda schema: check_text(json.dumps(schema)))
        )
        yield


@pytest.fixture(scope="session", autouse=True)
def _disable_short_timers():
    """Keep a slow machine from timing out a connection, moving a sweep to other processes or printing progress."""
    with pytest.MonkeyPatch.context() as patch, cli.without_timed_progress():
        patch.setattr("kschedctl.live.connection._CONNECT_SECONDS", clock.NEVER)
        patch.setattr("kschedctl.control_plane.scheduler.extenders.http._seconds_left", lambda deadline: clock.NEVER)
        patch.setattr("kschedctl.parallel.monotonic", lambda: 0.0)
        patch.setattr("kschedctl.parallel.forks.monotonic", lambda: 0.0)
        yield


@pytest.fixture
def retry_clock(monkeypatch):
    """Simulated time for requests to an API server, so that retries do not sleep."""
    return clock.install(monkeypatch)


@pytest.fixture
def golden(request):
    """Return a function that compares text with a golden file, or rewrites the file with `--regenerate`.

    The text must not contain absolute paths. They differ between clones and change where lines wrap.
    """

    def check(path: Path, text: str) -> None:
        if request.config.getoption("--regenerate"):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        assert path.read_text() == text

    return check


@pytest.fixture
def in_tmp_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Run the test in its own temporary directory."""
    monkeypatch.chdir(tmp_path)
    return tmp_path


@pytest.fixture
def certain_answers(monkeypatch):
    """Make `cli.run`, and the helpers that call it, raise an error for an uncertain pass."""
    monkeypatch.setattr(cli, "ACCEPTS_DOUBTS", False)


@pytest.fixture
def ask(in_tmp_path):
    """Write each keyword as `NAME.json`, and run a command line. Return 0 if it passes or else 1, and its report."""

    def run(command, **files):
        write_files(**files)
        result = cli.run(*command.split(), *([] if " -o " in command else ["-o", "json"]))
        return int(not result.passed), result.report if result.stdout else None

    return run


@pytest.fixture
def in_the_root(monkeypatch):
    """Run from the repository root, because reports print fixture paths as given."""
    monkeypatch.chdir(ROOT)


@pytest.fixture
def run(capsys, monkeypatch):
    """Return a function that runs the CLI with arguments and optional bytes on stdin."""
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.delenv("KSCHEDCTL_CLUSTER", raising=False)

    def run_with(*arguments: str, stdin: bytes = b"") -> Done:
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(stdin)))
        with pytest.raises(SystemExit) as exit_:
            main.run(arguments)
        read = capsys.readouterr()
        return Done(int(exit_.value.code or 0), read.out, read.err)

    return run_with


@pytest.fixture
def run_on(in_tmp_path, capsys, monkeypatch):
    """Return a function that runs any command on a cluster and manifests, and returns its exit code and stdout."""
    monkeypatch.setenv("COLUMNS", "200")

    def run_command(command, cluster, manifests, *flags, drain=None, expectations=None, scenario_fields=None):
        changes = {"changes": [{"drain": drain}]} if drain else {}
        gate = scenario(expectations or {"schedulable": "all"}, manifests=["m.json"], **changes)
        gate |= scenario_fields or {}
        files = {
            "c": m.as_list(cluster),
            "m": m.as_list(manifests),
            "catalogue": catalogue("a1"),
            "gate": gate,
            "sweep": gate | {"kind": "Sweep", "axes": [{"seeds": [0]}]},
        }
        write_files(**files)
        if command in ("gate", "sweep"):
            arguments = [f"{command}.json", *(["--jobs", "1"] if command == "sweep" else [])]
        elif command == "drain":
            arguments = []
        else:
            own = {"plan": ["--catalogue", "catalogue.json"], "compare": ["--to-version", "1.37"]}
            arguments = ["-f", "m.json", *own.get(command, ()), *(["--drain", drain] if drain else ())]
        with pytest.raises(SystemExit) as exit_:
            main.run([command, "-c", "c.json", *arguments, *flags])
        return int(exit_.value.code or 0), capsys.readouterr().out

    return run_command


@pytest.fixture(params=["simulate", "gate", "sweep", "explain", "preempt", "capacity", "plan", "compare"])
def command(request):
    """Each command that `run_on` can give manifests to."""
    return request.param
