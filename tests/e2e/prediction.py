"""Run kschedctl on a snapshot, and compare its report with what happened."""

import json
from dataclasses import dataclass
from pathlib import Path

from tests.support import cli


class WrongPredictionError(AssertionError):
    """kschedctl differs from the real cluster. Any other exception is a fault of the scenario or the harness."""


class Prediction:
    def __init__(self, *arguments: str) -> None:
        self._result = self._error = None
        try:
            self._result = cli.run(*arguments, "-o", "json")
        except cli.NoAnswerError as error:
            self._error = error  # raised on first use, so that the real outcome is still checked

    @property
    def result(self) -> cli.Result:
        if self._result is None:
            raise WrongPredictionError(str(self._error))
        return self._result

    @property
    def report(self) -> dict:
        return self.result.report

    def compare(self, subject: str, predicted, real) -> None:
        if predicted != real:
            raise WrongPredictionError(f"{subject}: predicted {predicted}, real {real}\n{self.result.command}")

    def check(self, *, passed: bool, pending: int | None = None) -> None:
        """Compare the exit code and, for simulate and drain, the number of pending pods."""
        self.compare("passed", self.result.passed, passed)
        if pending is not None:
            self.compare("pending pods", sum(len(group["pods"]) for group in self.report["pending"]), pending)

    def check_caveat(self, code: str, *, expected: bool = True) -> None:
        """Compare whether the report has a caveat that can change the verdict."""
        codes = {caveat["code"] for caveat in self.report["cluster"]["caveats"] if caveat["weight"] != "note"}
        self.compare(f"caveat {code}", code in codes, expected)

    def check_nodes(self, app: str, real: list[str]) -> None:
        """Compare the nodes of the app's new pods, for simulate and drain."""
        key = "placedOn" if self.report["kind"] == "Drain" else "node"
        pods = [pod for pod in self.report["pods"] if pod["workload"].endswith(f"/{app}")]
        self.compare(f"nodes of {app}", sorted(pod[key] for pod in pods if pod[key]), real)


@dataclass(frozen=True)
class Snapshot:
    path: Path

    def predict(self, *arguments: str) -> Prediction:
        return Prediction(*arguments, "-c", str(self.path))

    def with_old_jobs(self) -> "Snapshot":
        """Backdate the Jobs, which the API server does not allow. A young one may be about to finish."""
        snapshot = json.loads(self.path.read_text())
        for job in (item for item in snapshot["items"] if item["kind"] == "Job"):
            job["metadata"]["creationTimestamp"] = job["status"]["startTime"] = "2020-01-01T00:00:00Z"
        self.path.write_text(json.dumps(snapshot))
        return self

    def gate(self, expectations: dict, **fields) -> Prediction:
        header = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Scenario", "metadata": {"name": "e2e"}}
        path = self.path.with_suffix(f".{'-'.join(expectations)}.json")
        path.write_text(json.dumps({**header, "cluster": [self.path.name], "expectations": expectations, **fields}))
        return Prediction("gate", str(path))
