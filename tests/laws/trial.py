"""The random inputs of a law, and the decorator that makes a law a test."""

import functools
from contextlib import chdir, suppress
from pathlib import Path
from random import Random

import pytest

from tests.laws.changes import OPTION_KINDS, Change, random_changes
from tests.laws.clusters import as_manifest, random_cluster
from tests.laws.files import write_objects
from tests.laws.questions import QUESTIONS, options_of, write_question_files
from tests.support import manifests as m

_MAX_DRAWS = 100


class UnsuitableInputError(Exception):
    """The law says nothing about these inputs."""


def assume(condition) -> None:
    """State a premise of a law. If it is false, the law starts again with other inputs."""
    if not condition:
        raise UnsuitableInputError


def law(*, seeds: int = 1, quick: int = 0):
    """Run a test with `seeds` trials for each of its parameters.

    The first `quick` are regression tests. Without any, the law is a campaign. `--all-seeds` adds the other trials.
    """
    kind = [] if quick else [pytest.mark.campaign]
    later = [*kind, pytest.mark.later_seed]
    trials = [pytest.param(seed, marks=kind if seed < max(quick, 1) else later) for seed in range(seeds)]

    def decorate(check):
        @pytest.mark.parametrize("trial", trials, indirect=True)
        @functools.wraps(check)
        def test(trial, **parameters):
            for number in range(_MAX_DRAWS):
                directory = Path(str(number)).absolute()
                directory.mkdir()
                print(f"cd {directory}")
                with chdir(directory), suppress(UnsuitableInputError):
                    trial.draw()
                    check(trial, **parameters)
                    return
            pytest.fail(f"none of {_MAX_DRAWS} inputs meets the premises of this law")

        return test

    return decorate


class Trial:
    """A random cluster and release.

    Attributes:
        cluster: What cluster.json holds.
        new: The manifest in new.json, of a Deployment that the cluster lacks.
        updated: The manifest of the next revision of `web`. release.json has this, `new` or both.
        autoscale: `--autoscale` or `--no-autoscale` if the cluster has an autoscaler, since the defaults differ.
    """

    def __init__(self, seed: str) -> None:
        self.rng = Random(seed)

    def draw(self) -> None:
        """Choose new inputs, and write them to the working directory."""
        rng = self.rng
        self.cluster = random_cluster(rng)
        self.autoscale = ""
        if self.cluster.autoscaler:
            self.autoscale = "--autoscale" if rng.random() < 0.6 else "--no-autoscale"
        cpu = rng.choice([300, 900, 1700, 2700])
        placement = rng.choice([{}, {}, m.zone_spread("new"), m.one_per_node("new"), {"priorityClassName": "high"}])
        self.new = m.deployment("new", rng.choice([1, 2, 3]), m.pod_spec(cpu, **placement))
        self.updated = as_manifest(self.cluster.web)
        self.updated["spec"]["template"]["spec"] |= m.pod_spec(cpu, image="example.com/app:2")
        write_objects("cluster.json", self.cluster.objects)
        write_objects("new.json", [self.new])
        write_objects("release.json", rng.choice([[self.new], [self.updated], [self.new, self.updated]]))
        write_question_files()

    def question(self, *, accepting: str = "--cluster") -> str:
        questions = [question for question in QUESTIONS.values() if accepting in options_of(question)]
        return f"{self.rng.choice(questions)} {self.autoscale}"

    def changes(self, *kinds: str) -> list[Change]:
        """Return a change of each of these kinds. Call this first: it draws inputs until they suit the kinds."""
        while not self._suits(kinds):
            self.draw()
        return [random_changes(self.rng, self.cluster.objects)[kind] for kind in kinds]

    def _suits(self, kinds) -> bool:
        premises = {
            "replicas": self.cluster.has_hpa,
            "autoscale": self.cluster.autoscaler,
            "pool-limit": self.cluster.autoscaler == "cluster-autoscaler",
        }
        return all(premises.get(kind, True) for kind in kinds)

    def some_changes(self, max_count: int = 1) -> list[Change]:
        """Return up to this many changes that have an option."""
        kinds = [kind for kind in OPTION_KINDS if self._suits([kind])]
        return self.changes(*self.rng.sample(kinds, self.rng.randint(0, max_count)))
