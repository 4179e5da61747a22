"""Pairs of commands that answer the same question. Each pairing yields comparisons for one case."""

from functools import partial

from . import manifests as m
from .case import Comparison, Verdict, by_exit_code
from .suggestions import suggestion_and_edit


def _drain(case):
    """Drain a node or a zone; return the target and the verdict."""
    rng = case.rng("drain")
    node, zone = rng.choice(list(case.cluster.zone_of.items()))
    target = rng.choice([node, f"{m.ZONE}={zone}"])
    return target, by_exit_code(case.run("drain", target, "-c", "cluster.json"))


def drain_and_drainable(case):
    target, drain = _drain(case)
    drainable = target if target in case.cluster.zone_of else {"nodes": target, "together": True}
    gate = case.gate("drainable", {"drainable": drainable})
    yield Comparison(f"Can {target} be drained?", drain, by_exit_code(gate))


def drain_and_simulate(case):
    # simulate --drain evicts every pod at once, whatever would block the eviction.
    if not case.cluster.features & {"pdb", "bare-pod"}:
        target, drain = _drain(case)
        yield Comparison(f"Can {target} be drained?", drain, by_exit_code(case.simulate("--drain", target)))


class _Failure:
    """The loss of a node or a zone. A seed tries nodes in one fail mode and zones in the other."""

    def __init__(self, case, mode):
        self._case, self._mode = case, mode
        node, zone = case.rng(mode).choice(list(case.cluster.zone_of.items()))
        if (case.seed % 2 == 0) == (mode == "gone"):
            self._scope, self._label, self._target, self._axis = "nodes", m.HOSTNAME, node, {"loseNodes": "*"}
        else:
            self._scope, self._label, self._target, self._axis = (
                "zones",
                m.ZONE,
                zone,
                {"loseDomains": m.ZONE},
            )
        self.is_zonal = self._scope == "zones"
        self._domain = f"{self._label}={self._target}"
        self.single_question = f"Is the loss of {self._domain} survived?"
        self.any_question = f"Is the loss of any one of the {self._scope} survived?"

    def remove_node(self):
        target = self._target if self._scope == "nodes" else self._domain
        return by_exit_code(self._case.simulate("--remove-node", target))

    def fail_domain(self):
        return by_exit_code(self._case.simulate("--fail-domain", self._domain, "--fail-mode", self._mode))

    def sweep(self):
        fields = {"cluster": ["cluster.json"], "failMode": self._mode, "ignorePending": True}
        path = self._case.write_own("Sweep", f"sweep-{self._mode}", axes=[self._axis], **fields)
        return self._case.run("sweep", path, "--jobs", "1")

    def sweep_trial(self):
        sweep = self.sweep()
        [trial] = [trial for trial in sweep.report["trials"] if trial["values"] == [self._target]]
        return Verdict(sweep.command, trial["passed"])

    def survives(self):
        expectations = {"survives": {self._scope: 1}}
        return by_exit_code(self._case.gate(f"survives-{self._mode}", expectations, failMode=self._mode))

    def plan(self):
        # With no node for sale, a plan exists only if the cluster survives as it is.
        shape = {"name": "sold-out", "like": "n1", "pricePerHour": 1, "limit": 0}
        catalogue = self._case.write_own("Catalogue", "catalogue", shapes=[shape])
        flags = ["--survive", f"{self._scope}=1", "--fail-mode", self._mode, "--ignore-pending"]
        return by_exit_code(self._case.run("plan", "-c", "cluster.json", "--catalogue", catalogue, *flags))


def remove_node_and_fail_domain(case):
    failure = _Failure(case, "gone")
    # An autoscaler replaces removed nodes in their zone, unless the zone has failed.
    if not (case.cluster.autoscaler and failure.is_zonal):
        yield Comparison(failure.single_question, failure.remove_node(), failure.fail_domain())


def fail_domain_and_sweep(case, mode):
    failure = _Failure(case, mode)
    yield Comparison(failure.single_question, failure.fail_domain(), failure.sweep_trial())


def sweep_and_survives(case, mode):
    failure = _Failure(case, mode)
    yield Comparison(failure.any_question, by_exit_code(failure.sweep()), failure.survives())


def survives_and_plan(case, mode):
    failure = _Failure(case, mode)
    yield Comparison(failure.any_question, failure.survives(), failure.plan())


def capacity_and_scale(case):
    """Scale to the reported capacity, or to one replica more."""
    rng = case.rng("capacity")
    # For a gang, capacity counts new groups, while scaling adds pods to the existing group.
    workload = rng.choice(
        [w for w in case.cluster.workloads if "schedulingGroup" not in w["spec"]["template"]["spec"]]
    )
    name = f"{workload['kind'].lower()}/{workload['metadata']['name']}"
    capacity = case.run("capacity", name, "-n", m.NAMESPACE, "-c", "cluster.json")
    more = max(1, capacity.report["sets"] + rng.randint(0, 1))
    scale = f"{m.NAMESPACE}/{name}={workload['spec']['replicas'] + more}"
    yield Comparison(
        f"Do {more} more replicas of {name} fit?",
        Verdict(capacity.command, more <= capacity.report["sets"]),
        by_exit_code(case.simulate("--scale", scale, "--no-preemption")),
    )


def _run_preemptor(case):
    rng = case.rng("preempt")
    cpu = max(500, rng.choice(sorted(case.cluster.free_cpu.values())[-2:]) + rng.choice([250, 500, 1000]))
    spec = m.pod_spec(cpu, priorityClassName=rng.choice(["medium", "high", "high"]))
    if rng.random() < 0.5:
        spec["nodeSelector"] = {m.ZONE: rng.choice("ab")}
    path = case.write("urgent", m.pod("urgent", spec, rng.choice([m.NAMESPACE, "default"])))
    return case.run("preempt", path, "-c", "cluster.json"), case.simulate("-f", path)


def preempt_and_simulate(case):
    preempt, simulate = _run_preemptor(case)
    victims = sorted(f"{pod['namespace']}/{pod['name']}" for pod in preempt.report["victims"])
    evicted = sorted(
        entry["pod"] for entry in simulate.report["evictions"] if entry["by"].endswith("/urgent")
    )
    yield Comparison(
        "Is the pod scheduled, and which pods does it preempt?",
        # For a pod that a quota rejects, preempt still lists the victims that it would have.
        Verdict(preempt.command, preempt.passed, victims if preempt.passed else []),
        Verdict(simulate.command, _is_scheduled(simulate), evicted),
    )


def victims_and_simulate(case):
    preempt, simulate = _run_preemptor(case)
    if preempt.report["victims"] and _is_scheduled(simulate):
        yield Comparison(
            "Is every replacement of a victim scheduled?",
            Verdict(preempt.command, _are_replaced(preempt.report["aftermath"]["victims"])),
            by_exit_code(simulate),
        )


def _is_scheduled(simulate):
    return any(pod["name"] == "urgent" and pod["node"] for pod in simulate.report["pods"])


def _are_replaced(victims):
    return all(
        victim["fate"] in ("Moves", "Preempts", "Gone") and _are_replaced(victim["victims"])
        for victim in victims
    )


def preview_and_autoscale(case):
    """Compare what a report says that the autoscaler would do with the result of --autoscale."""
    if not case.cluster.autoscaler:
        return
    rng = case.rng("preview")
    spec = m.pod_spec(rng.choice([1000, 2500]), priorityClassName="low")
    release = case.write("burst", m.deployment("burst", rng.randint(3, 9), spec))
    for command in (("drain", _drain(case)[0]), ("simulate", "-f", release, "--ignore-pending")):
        preview = case.run(*command, "-c", "cluster.json", autoscale=False)
        if scale_up := preview.report["cluster"]["scaleUp"]:
            counted = case.run(*command, "-c", "cluster.json")
            yield Comparison(
                "Does it work with autoscaling, and which nodes are added?",
                Verdict(preview.command, scale_up["verdict"].startswith("fits"), scale_up["newNodes"]),
                Verdict(counted.command, counted.passed, counted.report["cluster"]["scaleUp"]["newNodes"]),
            )


PAIRINGS = {
    "preview/autoscale": preview_and_autoscale,
    "drain/drainable": drain_and_drainable,
    "drain/simulate": drain_and_simulate,
    "remove-node/fail-domain": remove_node_and_fail_domain,
    "fail-domain/sweep:gone": partial(fail_domain_and_sweep, mode="gone"),
    "fail-domain/sweep:unreachable": partial(fail_domain_and_sweep, mode="unreachable"),
    "sweep/survives:gone": partial(sweep_and_survives, mode="gone"),
    "sweep/survives:unreachable": partial(sweep_and_survives, mode="unreachable"),
    "survives/plan:gone": partial(survives_and_plan, mode="gone"),
    "survives/plan:unreachable": partial(survives_and_plan, mode="unreachable"),
    "capacity/scale": capacity_and_scale,
    "preempt/simulate": preempt_and_simulate,
    "preempt-victims/simulate": victims_and_simulate,
    "suggestion/edit": suggestion_and_edit,
}
