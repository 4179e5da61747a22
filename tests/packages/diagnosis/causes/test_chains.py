"""A blocked workload is followed to the root of its chain. Each link has a twin whose other workload is healthy."""

import pytest

from tests.support import chains as c
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import SPEC
from tests.support.releases import annotated, wave

pytestmark = pytest.mark.usefixtures("in_tmp_path")
BY_NAME = f"explain deployment/web -n {m.NAMESPACE}"
CAPACITY = f"capacity deployment/web -n {m.NAMESPACE}"
CPU = f"{SPEC}/containers/0/resources/requests/cpu"
PRIORITY = f"{SPEC}/priorityClassName"
ROOT_CODES = {
    "scaled-to-zero": "ScaledToZero",
    "refused": "RecordedRefusal",
    "cycle": "Cycle",
    "crashing-webhook": "not-started",
    "own-webhook": "Cycle",
    "volume": "StuckTerminating",
}
# `simulate` and `capacity` judge the pods that they schedule, and not those that only a record shows to fail.
RECORDED_ONLY = ("cni", "csi", "webhook", "crashing-webhook", "own-webhook")
NOT_ASKED = {
    "simulate": (*RECORDED_ONLY, "quota"),
    CAPACITY: (*RECORDED_ONLY, "autoscaler"),
    "check": ("scheduler",),  # it leaves open what another scheduler does with a pod
}


def cases(names):
    commands = ("explain", "simulate", "check", CAPACITY)
    return [(name, command) for name in names for command in commands if name not in NOT_ASKED.get(command, ())]


def blocked(command, objects, release=(), name="web", *, with_fixes=False):
    """Return the entry of a workload. Its next step and the order of its settings depend on the fixes."""
    flags = () if with_fixes else ("--no-fixes",)
    entries = cli.ask_json(command, [*c.NODES, *objects], release, *flags).report["blocked"]
    return next(entry for entry in entries if entry["workload"]["name"] == name)


def chain_of(entry):
    root = entry["root"]
    return root and ([link["code"] for link in root["links"]], root["workload"]["name"], root["code"])


def settings_of(entry):
    return [(setting["object"]["name"], setting["path"]) for setting in entry["cause"]["settings"]]


def assert_follows(name, command):
    link, objects = c.CHAINS[name]
    links, root, code = chain_of(blocked(command, objects))

    assert (links[0], code) == (link, ROOT_CODES.get(name, "InsufficientResource"))
    assert root == ("root-scheduler" if name == "scheduler" else "root")


def assert_claims_no_link(name, command):
    entries = cli.ask_json(f"{command} --no-fixes", [*c.NODES, *c.TWINS[name]]).report["blocked"]

    assert command == "check" or "web" in [entry["workload"]["name"] for entry in entries]
    assert not any(entry["waitsFor"] or entry["root"] for entry in entries)


@pytest.mark.parametrize("name", c.CHAINS)
def test_link_leads_to_the_root(name):
    assert_follows(name, BY_NAME)


@pytest.mark.parametrize(("name", "command"), cases(c.CHAINS))
def test_other_commands_find_the_same_root(name, command):
    assert_follows(name, command)


@pytest.mark.parametrize("name", c.TWINS)
def test_healthy_workload_is_no_link(name):
    assert_claims_no_link(name, BY_NAME)


@pytest.mark.parametrize(("name", "command"), cases(c.TWINS))
def test_other_commands_claim_no_link_either(name, command):
    assert_claims_no_link(name, command)


def test_entry_names_the_next_workload_and_the_settings_of_the_root_first():
    entry = blocked(BY_NAME, c.CHAINS["two-links"][1], with_fixes=True)

    assert (entry["cause"]["code"], entry["waitsFor"]["name"]) == ("PodAffinity", "cache")
    assert [link["waitsFor"]["name"] for link in entry["root"]["links"]] == ["cache", "root"]
    assert settings_of(entry)[0] == ("root", CPU)


def test_members_of_a_cycle_share_one_root():
    entries = cli.ask_json("explain", [*c.NODES, *c.CHAINS["cycle"][1]]).report["blocked"]

    assert [chain_of(entry) for entry in entries] == [(["PodAffinity"] * 2, "root", "Cycle")] * 2


@pytest.mark.slow
@pytest.mark.parametrize("command", ["explain", BY_NAME, "simulate", "check", CAPACITY])
@pytest.mark.parametrize("name", ["affinity", "two-links", "device-plugin", "provisioner", "refused"])
def test_terminal_states_the_root_once(name, command, monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    objects = c.CHAINS[name][1]
    fact = blocked(command, objects)["root"]["cause"]["reason"]

    text = cli.ask(command, [*c.NODES, *objects]).stdout

    assert " ".join(text.split()).count(fact) == 1
    assert max(map(len, text.splitlines())) <= 80


@pytest.mark.parametrize("command", ["explain", "simulate", "gate", "plan", "preempt", "capacity"])
def test_terminal_names_a_root_that_the_question_is_not_about(command):
    question = (command, s.deployment("root", 0), [m.deployment("web", 1, c.beside("root"))])
    fact = blocked(*question)["root"]["cause"]["reason"]

    command, objects, *release = question
    assert cli.ask(command, [*c.NODES, *objects], *release).text.count(fact) == 1


@pytest.mark.parametrize("command", ["explain", BY_NAME, "simulate"])
def test_terminal_states_the_outage_of_an_autoscaler_once(command):
    objects = c.CHAINS["autoscaler"][1]
    outage = "Cluster Autoscaler, which runs as shop/root"

    text = cli.ask(command, [*c.NODES, *objects]).text

    assert text.count(outage) == 1


def test_terminal_says_why_a_workload_needs_the_autoscaler():
    objects = c.CHAINS["autoscaler"][1]
    shortage = blocked("simulate", objects)["cause"]["evidence"][0]

    assert shortage.lower() in " ".join(cli.ask("simulate", [*c.NODES, *objects]).stdout.lower().split())


def test_recorded_refusal_at_the_root_has_a_step():
    assert blocked("simulate", c.CHAINS["refused"][1], with_fixes=True)["root"]["nextStep"]


def ordered_release(tool, cpu):
    first = s.job("root", spec=m.pod_spec(cpu))
    first = m.manifest("batch/v1", "Job", "root", m.NAMESPACE, spec=first["spec"])
    first = annotated(first, {"helm.sh/hook": "pre-install"}) if tool == "helm" else wave(first, -1)
    return [first, m.deployment("web", 1, m.pod_spec(c.TOO_LARGE if cpu < c.TOO_LARGE else 100))]


@pytest.mark.parametrize("command", ["simulate", "gate"])
@pytest.mark.parametrize("tool", ["helm", "argo"])
def test_release_waits_for_its_earlier_step(tool, command):
    entry = blocked(command, [], ordered_release(tool, c.TOO_LARGE))

    assert chain_of(entry) == (["ReleaseOrder"], "root", "InsufficientResource")
    assert chain_of(blocked(command, [], ordered_release(tool, 100))) is None


def guarded(*, has_pending_pod):
    deployment, replica_set = s.deployment("web", 2, m.pod_spec(3000))
    second = s.pod("web-abc-2", replica_set, on="a2")
    others = [s.unschedulable("web-abc-2", replica_set), s.pod("filler", on="a2", spec=m.pod_spec(3000))]
    budget = m.pdb("web", minAvailable=1 if has_pending_pod else 2)
    return [
        deployment,
        replica_set,
        budget,
        s.pod("web-abc-1", replica_set),
        *(others if has_pending_pod else [second]),
    ]


def test_eviction_waits_for_the_pod_that_its_budget_lacks():
    entry = blocked("drain a1", guarded(has_pending_pod=True))

    assert (entry["stage"], chain_of(entry)) == ("evict", (["DisruptionBudget"], "web", "InsufficientResource"))


def test_budget_that_is_too_strict_is_its_own_cause():
    entry = blocked("drain a1", guarded(has_pending_pod=False))

    assert (entry["stage"], chain_of(entry)) == ("evict", None)


def stateful_set(image):
    return m.stateful_set("web", 2, m.pod_spec(100, image=image))


def with_failing_replica(image, revision):
    """web-1 cannot pull the image `bad` of revision `web-bad`. The template has `image` and `revision`."""
    owner = s.observed(stateful_set(image), replicas=2, currentRevision="web-good", updateRevision=revision)
    pods = [
        s.pod("web-0", owner, spec=m.pod_spec(100, image="good")),
        s.pod("web-1", owner, spec=m.pod_spec(100, image="bad"), waiting="ImagePullBackOff"),
    ]
    for pod, label in zip(pods, ("web-good", "web-bad"), strict=True):
        pod["metadata"]["labels"] = {"app": "web", "controller-revision-hash": label}
    return [owner, *pods]


@pytest.mark.parametrize("command", ["explain", f"explain statefulset/web -n {m.NAMESPACE}", "check"])
def test_replica_of_a_reverted_revision_is_to_be_deleted(command):
    entry = blocked(command, with_failing_replica("good", "web-good"), with_fixes=True)

    assert entry["cause"]["type"] == "OldRevision"
    assert settings_of(entry)[0] == ("web-1", "/metadata/labels/controller-revision-hash")


@pytest.mark.parametrize("command", ["explain", "check"])
def test_replica_of_the_current_revision_is_not_outdated(command):
    entry = blocked(command, with_failing_replica("bad", "web-bad"))

    assert (entry["cause"]["type"], chain_of(entry)) == ("not-started", None)


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_corrected_template_waits_for_the_old_replica(command):
    entry = blocked(command, with_failing_replica("bad", "web-bad"), [stateful_set("better")])

    assert chain_of(entry) == (["OldReplica"], "web", "OldRevision")


def test_template_that_keeps_the_fault_does_not_blame_the_old_replica():
    release = [m.stateful_set("web", 2, m.pod_spec(200, image="bad"))]

    entries = cli.ask_json("simulate", [*c.NODES, *with_failing_replica("bad", "web-bad")], release).report["blocked"]

    assert entries
    assert not any(map(chain_of, entries))


@pytest.mark.parametrize("command", ["explain", BY_NAME, "simulate"])
@pytest.mark.parametrize(("has_event", "cause"), [(True, "SchedulerRefuses"), (False, "OtherScheduler")])
def test_other_scheduler_is_quoted_if_it_has_tried(command, has_event, cause):
    deployment, replica_set = s.deployment("web", 1, m.pod_spec(100, schedulerName="tight"))
    pod = s.pod("web-abc-1", replica_set, on="")
    event = s.event(pod, "FailedScheduling", "0/2 nodes are available: 2 too busy.", component="tight")

    entry = blocked(command, [deployment, replica_set, pod, *[event] * has_event])

    assert (entry["cause"]["type"], chain_of(entry)) == (cause, None)
    assert (event["message"] in entry["cause"]["text"]) == has_event


def with_port(spec):
    return spec | {"containers": [spec["containers"][0] | {"ports": [{"containerPort": 80, "hostPort": 80}]}]}


ON_A1 = {"nodeSelector": {m.HOSTNAME: "a1"}}
URGENT = ON_A1 | {"priorityClassName": "urgent"}
CONFLICTS = {
    "request": (m.pod_spec(3000, **URGENT), m.pod_spec(2000, **ON_A1), CPU),
    "anti-affinity": (
        m.pod_spec(100, **URGENT, **m.one_per_node("web")),
        m.pod_spec(2500, **ON_A1),  # a smaller replacement would be scheduled beside its terminating predecessor
        f"{SPEC}/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution/0",
    ),
    "port": (
        with_port(m.pod_spec(100, **URGENT)),
        with_port(m.pod_spec(100, **ON_A1)),
        f"{SPEC}/containers/0/ports/0/hostPort",
    ),
}
"""The preemptor's spec, the victim's, and the preemptor's field that is in the way."""
CLASS = m.priority_class("urgent", 1000)


def after_preemption(preemptor_spec, spec, replicas=1, *, has_event=True):
    deployment, replica_set = s.deployment("web", replicas, spec)
    pods = [s.unschedulable(f"web-abc-{index}", replica_set, age=1) for index in range(replicas)]
    event = s.event(s.pod("web-abc-gone", replica_set), "Preempted", component="default-scheduler", type_="Normal")
    event["related"] = {"kind": "Pod", "namespace": m.NAMESPACE, "name": "root-abc-1"}
    preemptor = c.running("root", preemptor_spec)
    preemptor[-1]["spec"]["priority"] = 1000
    return [CLASS, *preemptor, deployment, replica_set, *pods, *[event] * has_event]


def assert_blames_root(entry, path):
    assert entry["cause"]["type"] == "Preempted"
    assert settings_of(entry)[:2] == [("root", PRIORITY), ("root", path)]


@pytest.mark.parametrize("command", ["explain", BY_NAME, "simulate", "check"])
@pytest.mark.parametrize("conflict", CONFLICTS)
@pytest.mark.rotates("command")
def test_recorded_preemption_names_the_preemptor(conflict, command):
    preemptor_spec, spec, path = CONFLICTS[conflict]

    assert_blames_root(blocked(command, after_preemption(preemptor_spec, spec), with_fixes=True), path)


@pytest.mark.parametrize("command", ["simulate", "simulate --queue replay"])
@pytest.mark.parametrize("conflict", CONFLICTS)
def test_simulated_preemption_names_the_preemptor(conflict, command):
    preemptor_spec, spec, path = CONFLICTS[conflict]

    entry = blocked(
        command, [CLASS, *c.running("web", spec)], [m.deployment("root", 1, preemptor_spec)], with_fixes=True
    )

    assert_blames_root(entry, path)


def test_drain_names_the_evicted_pod_that_preempts():
    preemptor = c.running("root", m.pod_spec(3000, priorityClassName="urgent"), on="a2")

    assert_blames_root(
        blocked("drain a2", [CLASS, *preemptor, *c.running("web", m.pod_spec(2000))], with_fixes=True), CPU
    )


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize(
    ("cpu", "replicas", "has_event"), [(2000, 1, False), (c.TOO_LARGE, 1, True), (2000, 3, True)], ids=str
)
def test_workload_that_is_pending_anyway_does_not_blame_the_preemptor(command, cpu, replicas, has_event):
    objects = after_preemption(CONFLICTS["request"][0], m.pod_spec(cpu, **ON_A1), replicas, has_event=has_event)

    entry = blocked(command, objects, with_fixes=True)

    assert entry["cause"]["type"] == "InsufficientResource"
    assert ("root", PRIORITY) not in settings_of(entry)


def test_victim_that_also_outgrows_its_node_does_not_blame_the_preemptor():
    preemptor_spec, spec, _ = CONFLICTS["request"]
    release = [m.deployment("root", 1, preemptor_spec), m.deployment("web", 3, spec)]

    assert blocked("simulate", [CLASS, *c.running("web", spec)], release)["cause"]["type"] == "InsufficientResource"


def test_chain_ends_at_a_preemption():
    objects = [*after_preemption(*CONFLICTS["request"][:2]), *c.pending("client", c.beside("web"))]

    entry = blocked(f"explain deployment/client -n {m.NAMESPACE}", objects, name="client", with_fixes=True)

    assert chain_of(entry) == (["PodAffinity"], "web", "Preempted")
    assert settings_of(entry)[0] == ("root", PRIORITY)


@pytest.mark.parametrize(("replicas", "is_blamed"), [(57, True), (58, False)])
def test_preemptor_is_blamed_only_if_every_pending_pod_fits_without_it(replicas, is_blamed):
    preemptor_spec = m.pod_spec(4000, priorityClassName="urgent")
    spec = m.pod_spec(70, nodeSelector={m.HOSTNAME: "a1"})  # The empty node holds 57 such pods.

    entry = blocked(BY_NAME, after_preemption(preemptor_spec, spec, replicas))

    assert (entry["cause"]["type"] == "Preempted") is is_blamed


def test_own_pending_pod_does_not_hide_the_fifth_quota_holder():
    failure = "exceeded quota: team, requested: cpu=2, used: cpu=11, limited: cpu=12"
    deployment, replica_set = s.deployment("api", 2, m.pod_spec(2000), failure=failure)
    objects = [m.quota({"cpu": "12"}), deployment, replica_set]
    objects.append(s.pod("api-abc-1", replica_set, age=1, waiting="ContainerCreating"))
    for index in range(4):
        objects += c.pending(f"other{index}", m.pod_spec(10, nodeSelector={"pool": "none"}))

    entry = blocked(f"explain deployment/api -n {m.NAMESPACE}", [*objects, *c.oversized()], name="api")

    assert chain_of(entry) == (["QuotaHolder"], "root", "InsufficientResource")
