"""A pytest plugin that runs chosen tests in order, and records the outcome, duration and lines of each."""

import json
from collections import defaultdict
from pathlib import Path

import pytest

from tests.mutation import PACKAGES


def pytest_addoption(parser):
    parser.addoption("--job", type=Path, help="a JSON file with the arguments of Job; the results replace it")


def pytest_configure(config):
    path = config.getoption("--job")
    config.pluginmanager.register(Job(config.rootpath, path, **json.loads(path.read_text())))


class Job:
    def __init__(self, root: Path, output: Path, only=None, skip=(), trace=False):
        self.output = output
        self.only = only
        self.skip = set(skip)
        self.results = defaultdict(lambda: {"seconds": 0, "failed": False})
        self.tracer = Tracer(root) if trace else None

    def pytest_sessionstart(self, session):
        if self.tracer:
            session.config.pluginmanager.register(self.tracer)

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, items):
        """Choose after the slow tests are gone. Naming a test as an argument would bring them back."""
        yield
        by_id = {item.nodeid: item for item in items if item.nodeid not in self.skip}
        items[:] = [by_id[test] for test in self.only or by_id if test in by_id]

    def pytest_collectreport(self, report):
        if report.failed:
            self.results[report.nodeid]["failed"] = True

    def pytest_runtest_logreport(self, report):
        self.results[report.nodeid]["seconds"] += report.duration
        self.results[report.nodeid]["failed"] |= report.failed

    def pytest_sessionfinish(self):
        lines = self.tracer.lines_by_test() if self.tracer else {}
        results = {test: result | {"lines": lines.get(test, {})} for test, result in self.results.items()}
        self.output.write_text(json.dumps({"results": results}))


class Tracer:
    def __init__(self, root: Path):
        from coverage import Coverage

        self.root = root
        self.item = None
        self.fixture_users = defaultdict(list)
        self.coverage = Coverage(data_file=None, include=[f"{root}/{package}/*" for package in PACKAGES])
        self.coverage.set_option("run:disable_warnings", ["no-data-collected", "trace-changed"])
        # The core that is based on sys.monitoring has no contexts.
        self.coverage.set_option("run:core", "ctrace")
        self.coverage.start()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item):
        self.item = item
        for name in item.fixturenames:
            self.fixture_users[f"{item.path} {name}"].append(item.nodeid)
        self.coverage.switch_context(item.nodeid)

    @pytest.hookimpl(wrapper=True)
    def pytest_fixture_setup(self, fixturedef):
        """Credit a shared fixture's lines to all of its users in the module, not only to the first."""
        if fixturedef.scope == "function":
            return (yield)
        self.coverage.switch_context(f"{self.item.path} {fixturedef.argname}")
        try:
            return (yield)
        finally:
            self.coverage.switch_context(self.item.nodeid)

    def lines_by_test(self):
        self.coverage.stop()
        data = self.coverage.get_data()
        lines = defaultdict(lambda: defaultdict(list))
        for file in data.measured_files():
            path = Path(file).relative_to(self.root).as_posix()
            for line, contexts in data.contexts_by_lineno(file).items():
                for context in contexts:
                    for test in self.fixture_users.get(context, [context]):
                        lines[test][path].append(line)
        return lines
