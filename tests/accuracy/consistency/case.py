"""One generated cluster as files in the working directory, and the commands that were run on it."""

import json
import random
from dataclasses import dataclass, replace
from pathlib import Path

from tests.accuracy.consistency.clusters import GeneratedCluster
from tests.support import cli
from tests.support.manifests import as_list


@dataclass(frozen=True)
class Verdict:
    """The answer of one command. Two verdicts agree if `yes`, `detail` and `caveats` are equal.

    `caveats` holds the ids and weights of the blockers and unknowns. None matches any.
    """

    command: str
    yes: bool
    detail: object = None
    caveats: frozenset[str] | None = None


@dataclass(frozen=True)
class Comparison:
    question: str
    first: Verdict
    second: Verdict

    @property
    def agrees(self) -> bool:
        return (self.first.yes, self.first.detail) == (self.second.yes, self.second.detail) and (
            not self.compares_caveats or self.first.caveats == self.second.caveats
        )

    @property
    def compares_caveats(self) -> bool:
        return self.first.caveats is not None and self.second.caveats is not None


def caveat_ids(caveats: list[dict]) -> frozenset[str]:
    return frozenset(f"{caveat['code']}:{caveat['weight']}" for caveat in caveats if caveat["weight"] != "note")


def caveats_of(report: dict) -> list[dict]:
    parts = [scenario["simulation"] for scenario in report["scenarios"]] if report["kind"] == "Gate" else [report]
    return [caveat for part in parts for caveat in part["cluster"]["caveats"]]


def by_exit_code(result: cli.Result) -> Verdict:
    """Return the verdict without its caveats, for commands that simulate different things to get there."""
    assert (result.report["verdict"] != "no") == result.passed, f"{result.command}: the verdict is not the exit code"
    return Verdict(result.command, result.passed)


def with_caveats(result: cli.Result) -> Verdict:
    """Return the verdict and its caveats, for commands that simulate the same thing."""
    return replace(by_exit_code(result), caveats=caveat_ids(caveats_of(result.report)))


def with_caveats_if_simulated(result: cli.Result) -> Verdict:
    """Like `with_caveats`, unless the simulation itself fails: commands stop at different points then."""
    return with_caveats(result) if completes(result) else by_exit_code(result)


def completes(result: cli.Result) -> bool:
    """Return whether the simulation itself succeeds, even if a check then blocks the operation."""
    caveats = caveats_of(result.report)
    return all(finding in caveats for finding in result.report["findings"])


class Case:
    def __init__(self, seed: int) -> None:
        self.seed = seed
        self.cluster = GeneratedCluster(seed)
        self.write("cluster", as_list(self.cluster.objects))
        self._results: dict[tuple[str, ...], cli.Result] = {}

    def rng(self, topic: str) -> random.Random:
        """Return a generator that does not depend on which other pairings run."""
        return random.Random(f"{self.seed} {topic}")

    def write(self, name: str, content: dict) -> str:
        Path(f"{name}.json").write_text(json.dumps(content))
        return f"{name}.json"

    def write_own(self, kind: str, name: str, **fields) -> str:
        """Write a Scenario, Sweep or Catalogue."""
        header = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": kind, "metadata": {"name": name}}
        return self.write(name, header | fields)

    def run(self, *arguments: str, autoscale: bool = True) -> cli.Result:
        """Run a command once; pairings share its result."""
        if self.cluster.autoscaler:
            arguments += ("--autoscale" if autoscale else "--no-autoscale",)
        if arguments not in self._results:
            self._results[arguments] = cli.run(*arguments, "-o", "json")
        return self._results[arguments]

    def simulate(self, *arguments: str, cluster: str = "cluster.json") -> cli.Result:
        return self.run("simulate", "-c", cluster, "--ignore-pending", *arguments)

    def gate(self, name: str, expectations: dict, **fields) -> cli.Result:
        scenario = self.write_own("Scenario", name, cluster=["cluster.json"], expectations=expectations, **fields)
        return self.run("gate", scenario)
