"""One generated cluster as files in the working directory, and the commands that were run on it."""

import json
import random
from dataclasses import dataclass
from pathlib import Path

from . import cli
from .clusters import GeneratedCluster
from .manifests import as_list


@dataclass(frozen=True)
class Verdict:
    """The answer of one command. Two verdicts agree if both `yes` and `detail` are equal."""

    command: str
    yes: bool
    detail: object = None


@dataclass(frozen=True)
class Comparison:
    question: str
    first: Verdict
    second: Verdict

    @property
    def agrees(self) -> bool:
        return (self.first.yes, self.first.detail) == (self.second.yes, self.second.detail)


def by_exit_code(result: cli.Result) -> Verdict:
    return Verdict(result.command, result.passed)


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
        if autoscale and self.cluster.autoscaler:
            arguments += ("--autoscale",)
        if arguments not in self._results:
            self._results[arguments] = cli.run(*arguments, "-o", "json")
        return self._results[arguments]

    def simulate(self, *arguments: str, cluster: str = "cluster.json") -> cli.Result:
        return self.run("simulate", "-c", cluster, "--ignore-pending", *arguments)

    def gate(self, name: str, expectations: dict, **fields) -> cli.Result:
        scenario = self.write_own(
            "Scenario", name, cluster=["cluster.json"], expectations=expectations, **fields
        )
        return self.run("gate", scenario)
