"""Every command's way to ask about one workload, which runs on the nodes a1 and a2."""

from kschedctl.whatif.risks.effects import RiskEffect
from tests.support import cli
from tests.support import manifests as m
from tests.support.check_clusters import app
from tests.support.input_files import write_files

NEW_POD_QUESTIONS = {
    "explain": "explain -f release.json",
    "explain-name": "explain deployment/web -n {namespace}",
    "preempt": "preempt -f release.json",
    "simulate": "simulate -f release.json",
    "gate": "gate -f release.json",
    "capacity": "capacity deployment/web -n {namespace}",
    "plan": "plan -f release.json",
    "survives": "gate survives.json",
}
DRAIN_QUESTIONS = {
    "drain": "drain a1",
    "drainable": "gate drainable.json",
    "upgradable": "gate upgradable.json",
    "check": "check --fail-on {mildest}",
}
QUESTIONS = NEW_POD_QUESTIONS | DRAIN_QUESTIONS


def ask_about_web(question, objects=(), pod=None, *flags):
    """Ask about the Deployment `web` with the `pod` fields, in a cluster with further `objects`."""
    nodes = [m.node(name) for name in ("a1", "a2", "a3")]
    files = {
        "cluster": m.as_list([*nodes, *app("web", "a1", "a2", pod=pod), *objects]),
        "release": m.deployment("web", 2, m.pod_spec(500, image="example.com/app:2", **(pod or {}))),
    }
    for name, value in {"survives": {"nodes": 1}, "drainable": "*", "upgradable": "*"}.items():
        files[name] = m.manifest("kschedctl.dev/v1alpha1", "Scenario", name, expectations={name: value})
    write_files(**files)
    arguments = QUESTIONS[question].format(namespace=m.NAMESPACE, mildest=list(RiskEffect)[-1]).split()
    return cli.run(*arguments, "-c", "cluster.json", *flags)


def named_settings(entry):
    """Return the kind and path of each setting in an entry of `blocked`."""
    return {(setting["object"]["kind"], setting["path"]) for setting in entry["cause"]["settings"]}
