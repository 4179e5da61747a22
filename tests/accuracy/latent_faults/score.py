"""Compare the report of `kschedctl check` with the experiments on one cluster."""

from dataclasses import dataclass

from tests.accuracy.faults.names import key
from tests.accuracy.latent_faults import truth

_EFFECTS = ("stuck", "down", "degraded", "interrupted", "blocks-maintenance")
"""If several risks cover one trial, the first of these counts."""


@dataclass(frozen=True)
class Pair:
    """A trial, and the effect that the report predicts for it."""

    trial: truth.Trial
    reported: str | None

    @property
    def agrees(self) -> bool:
        return self.trial.effect == self.reported


@dataclass(frozen=True)
class Counts:
    tried: int
    reported: int
    happened: int
    both: int
    same_effect: int


def pairs(cluster: dict, report: dict, *, with_possible: bool = False) -> list[Pair]:
    """Pair each trial with its prediction. Expected risks count, but by default not those called only possible."""
    risks = [risk for risk in report["risks"] if with_possible or risk.get("likelihood") != "possible"]
    return [Pair(trial, _reported_effect(trial, risks)) for trial in truth.trials(cluster)]


def count(scored: list[Pair]) -> Counts:
    both = [pair for pair in scored if pair.reported and pair.trial.effect]
    return Counts(
        tried=len(scored),
        reported=sum(bool(pair.reported) for pair in scored),
        happened=sum(bool(pair.trial.effect) for pair in scored),
        both=len(both),
        same_effect=sum(pair.agrees for pair in both),
    )


def repeats(cluster: dict) -> list[Pair]:
    """Pair the trials of repeated experiments with their second outcome, as if that were the prediction."""
    result = []
    for experiment in cluster["experiments"]:
        if "repeat" in experiment:
            runs = (
                truth.trials_of(experiment, experiment[run], cluster["workloads"]) for run in ("outcome", "repeat")
            )
            result += [Pair(first, second.effect) for first, second in zip(*runs, strict=True)]
    return result


def _reported_effect(trial, risks):
    effects = [
        risk["effect"]
        for risk in risks
        if (key(risk["workload"]), risk["event"]) == (trial.workload, trial.event)
        and (trial.target is None or trial.target in risk.get("targets", ()))
    ]
    return min(effects, key=_EFFECTS.index, default=None)
