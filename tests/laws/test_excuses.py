"""No excuse of a gate covers a loss, and each line of a pass is true. `simulate` and arithmetic tell what happens."""

import contextlib
import re
from collections import Counter

import pytest

from tests.laws.files import write_objects
from tests.laws.shared_cluster import CHANGES, DECOYS, PRIORITIES, SharedCluster, key_of
from tests.laws.trial import assume, law
from tests.support import cli
from tests.support.cases import labeled
from tests.support.gitops import NEEDS_KUSTOMIZE, kustomization, write_pull_request

TARGET = 80
CEILING = 85
RANGE = f"--max-utilization cpu={TARGET}%..{CEILING}%"
OWNER = kustomization("apps")


def ask(line):
    return cli.run(*line.split(), "--no-fixes", "-o", "json", exit_codes=cli.ANY_VERDICT).report


def draw(trial):
    cluster = SharedCluster(trial.rng)
    write_objects("live.json", cluster.live)
    return cluster


def changed_manifests(cluster, request):
    """Return the options that give a change without a base revision."""
    edited = [obj for obj in request.head if obj not in cluster.base] or cluster.base[:1]
    namespaces = [obj for obj in request.removed if obj["kind"] == "Namespace"]  # one takes the others along
    keys = map(key_of, namespaces or request.removed)
    removed = ("/".join(filter(None, (namespace, kind, name))) for kind, namespace, name in keys)
    return " ".join([f"-f {write_objects('edited.json', edited)}", *(f"--delete {name}" for name in removed)])


def under_owner(objects):
    """Return manifests beside the Flux Kustomization that deploys them, which marks what it deletes."""
    rendered = {"kustomize.toolkit.fluxcd.io/name": "apps"}
    return [OWNER, *(labeled(obj, rendered) for obj in objects)]


def gate(cluster, request, form="base", options=""):
    if form == "only-new":
        return ask(f"gate {changed_manifests(cluster, request)} --only-new -c live.json {options}")
    if form == "repository":
        write_pull_request({"root/apps.yaml": [OWNER], "apps/all.yaml": cluster.base}, {"apps/all.yaml": request.head})
        with contextlib.chdir("head"):
            return ask(f"gate root --base-ref main -c ../live.json {options}")
    base, head = (under_owner(each) if form == "owner" else each for each in (cluster.base, request.head))
    return ask(
        f"gate {write_objects('head.json', head)} --base {write_objects('base.json', base)} -c live.json {options}"
    )


def waiting_victims(simulation):
    victims = (each for each in simulation["evictions"] if each["placedOn"] is None and not each["rolled"])
    return Counter(each["priority"] for each in victims if each["priority"] != PRIORITIES["filler"])


def depends_on_order(report):
    return any(each["code"] == "order-dependent" for each in report["findings"])


def losses(cluster, request):
    """Return what `simulate` loses only with the change, apart from what the base revision declares."""
    without = ask("simulate -c live.json")
    changed = ask(f"simulate {changed_manifests(cluster, request)} -c live.json")
    assume(not (depends_on_order(without) or depends_on_order(changed)))
    declared = set(map(key_of, cluster.base))
    notes = (each for each in changed["findings"] if each["code"] == "volume-deleted")
    gone = {(obj["kind"], obj["namespace"], obj["name"]) for each in notes for obj in each["objects"]}
    removed = (each["workload"].split("/") for each in changed["removed"])
    gone.update((kind, namespace, name) for namespace, kind, name in removed)
    pending = {"needs-claim", "needs-class", "needs-room"}
    lost = {key for key in gone - declared if key[2] not in pending}
    return lost | ({"pods"} if waiting_victims(changed) - waiting_victims(without) else set())


def loses_pods(report):
    codes = {(each["code"], each["stage"]) for each in report["findings"] if each["weight"] == "blocker"}
    return ("lost-by-change", "schedule") in codes


@pytest.mark.parametrize("change", ["add-claim", "add-class", "remove-namespace"])
@pytest.mark.parametrize("has_loss", [True, False], ids=["harmful", "healthy"])
@law(seeds=6, quick=1)
def test_gate_stops_a_loss_and_nothing_else(trial, change, has_loss):
    cluster = draw(trial)
    request = cluster.pull_request(change)
    assume(bool(losses(cluster, request)) == has_loss)

    report = gate(cluster, request, trial.rng.choice(["base", "owner"]))

    assume(not depends_on_order(report))
    assert report["verdict"] == ("no" if has_loss else "yes")
    check_passed_lines(report)


@pytest.mark.parametrize("change", CHANGES)
@law(seeds=6, quick=1)
def test_loss_is_never_a_pass(trial, change):
    cluster = draw(trial)
    request = cluster.pull_request(change, trial.rng.choice(["", *DECOYS]))
    lost = losses(cluster, request)

    report = gate(cluster, request, trial.rng.choice(["base", "owner"]), trial.rng.choice(["", RANGE]))

    assert not (lost and report["verdict"] == "yes")
    check_passed_lines(report)


@pytest.mark.parametrize("decoy", DECOYS)
@law(seeds=10, quick=2)
def test_decoy_turns_no_failure_into_a_pass(trial, decoy):
    cluster = draw(trial)
    change = trial.rng.choice(["grow", *CHANGES])
    options = trial.rng.choice(["", RANGE, f"--max-utilization cpu={TARGET}%"])
    assume(gate(cluster, cluster.pull_request(change), "owner", options)["verdict"] == "no")

    assert gate(cluster, cluster.pull_request(change, decoy), "owner", options)["verdict"] != "yes"


@pytest.mark.parametrize("form", ["base", "only-new"])
@law(seeds=15, quick=3)
def test_range_passes_nothing_that_its_ceiling_fails(trial, form):
    cluster = draw(trial)
    request = cluster.pull_request(trial.rng.choice(["grow", "grow", *CHANGES]), trial.rng.choice(["", *DECOYS]))
    with_range = gate(cluster, request, form, RANGE)
    check_passed_lines(with_range)
    assume(with_range["verdict"] == "yes")

    assert gate(cluster, request, form, f"--max-utilization cpu={CEILING}%")["verdict"] == "yes"


@NEEDS_KUSTOMIZE
@pytest.mark.slow("add-claim", "remove-namespace")
@pytest.mark.parametrize("change", CHANGES)
@law(seeds=4, quick=1)
def test_all_forms_of_a_change_agree(trial, change):
    cluster = draw(trial)
    request = cluster.pull_request(change)

    only_new, base, repository = (gate(cluster, request, form) for form in ("only-new", "base", "repository"))

    assume(not any(map(depends_on_order, (only_new, base, repository))))
    assert base["verdict"] == repository["verdict"]
    assert loses_pods(base) == loses_pods(repository)
    # With `--delete`, the default expectation covers all pods, and so names the lost ones itself.
    assert loses_pods(only_new) == loses_pods(base) or (request.removed and only_new["verdict"] == base["verdict"])


def check_passed_lines(report):
    """Hold the line of each passed expectation against the data of the same report."""
    (scenario,) = report["scenarios"]
    for expectation in scenario["expectations"]:
        line = expectation["relativeTitle"] or expectation["title"]
        # Without a line of its own, an excused expectation is shown as "no worse than without this change".
        if expectation["passed"] and (expectation["relativeTitle"] or not expectation["excused"]):
            assert is_true(line, expectation, scenario["simulation"]), line


def is_true(line, expectation, simulation):
    evictions = simulation["evictions"]
    above = [pool for pool in expectation["pools"] if 100 * pool["requested"] > TARGET * pool["allocatable"]]
    fuller = [pool for pool in above if pool["requested"] > (pool.get("requestedBefore") or 0)]
    line = line.removeprefix("not counting pending pods, ")
    if line == "no pod is preempted":
        return not evictions
    if line.startswith("only pods with a negative priority"):
        return all(each["priority"] < 0 and each["placedOn"] for each in evictions)
    if match := re.match(r"excused: (\d+) pods? of .* preempted", line):
        return int(match[1]) == len(evictions)
    if line.startswith(f"at most {TARGET}% of cpu"):
        return not above
    if line.startswith(f"no pool above {TARGET}%"):
        return not fuller
    if line.endswith(f"stay within {CEILING}%"):
        return all(100 * pool["requested"] <= CEILING * pool["allocatable"] for pool in fuller)
    if match := re.match(r"excused: pool (\w+) goes from [\d.]+% to ([\d.]+)%", line):
        shares = {pool["name"]: 100 * pool["requested"] / pool["allocatable"] for pool in fuller}
        return shares[match[1]] == pytest.approx(float(match[2]), abs=0.11)
    if line == "all pods are scheduled":
        return not (simulation["pending"] or simulation["notCounted"])
    if line == "all pods from the manifests are scheduled":
        return not any(
            each["workload"].startswith(("shop/Deployment/web", "shop/Deployment/api"))
            for each in simulation["pending"]
        )
    return "apart from" in line or expectation["rule"] == "no-unread"
