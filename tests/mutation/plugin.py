"""A pytest plugin that runs chosen tests, and records which of them fail."""

import json
from pathlib import Path

import pytest

from tests.mutation import PACKAGES


def pytest_addoption(parser):
    parser.addoption("--job", type=Path, help="a JSON file with the arguments of Job; the results replace it")


def pytest_configure(config):
    path = config.getoption("--job")
    config.pluginmanager.register(Job(config.rootpath, path, **json.loads(path.read_text())))


class Job:
    def __init__(self, root: Path, output: Path, only=None, skip=(), coverage_file=None):
        self.output = output
        self.only = only
        self.skip = set(skip)
        self.has_failed = {}
        self.coverage = _start_coverage(root, coverage_file) if coverage_file else None

    @pytest.hookimpl(wrapper=True)
    def pytest_collection_modifyitems(self, items):
        """Choose after the slow tests are gone. Naming a test as an argument would bring them back."""
        yield
        items[:] = [item for item in items if item.nodeid not in self.skip and self.only in (None, item.nodeid)]

    def pytest_collectreport(self, report):
        if report.failed:
            self.has_failed[report.nodeid] = True

    def pytest_runtest_logreport(self, report):
        self.has_failed[report.nodeid] = self.has_failed.get(report.nodeid, False) or report.failed

    def pytest_sessionfinish(self):
        if self.coverage:
            self.coverage.stop()
            self.coverage.save()
        self.output.write_text(json.dumps({"has_failed": self.has_failed}))


def _start_coverage(root: Path, data_file: str):
    from coverage import Coverage

    coverage = Coverage(data_file=data_file, include=[f"{root}/{package}/*" for package in PACKAGES])
    coverage.set_option("run:disable_warnings", ["no-data-collected", "trace-changed"])
    coverage.start()
    return coverage
