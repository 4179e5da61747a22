"""Builders for table-driven tests, in which a row is a command line with its input files."""

import copy
import io
import json
import shlex
from contextlib import nullcontext

from kschedctl.sources.load import load
from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_files
from tests.support.own_formats import scenario


class Case:
    """A command. `cluster` and `release` become `-c` and `-f`, and any other keyword `x` becomes the file `x.json`."""

    def __init__(self, command, cluster, release=(), **files):
        self.arguments = [*shlex.split(command), "-c", "cluster.json", *(["-f", "release.json"] if release else [])]
        self.files = {"cluster": list(cluster), "release": list(release), **files}

    def environment(self):
        """Return a context manager for what the command needs besides its files."""
        return nullcontext()

    def run(self, *options):
        """Run it in the current directory."""
        with self.environment():
            write_files(**self.files)
            result = cli.run(*self.arguments, *options, "-o", "json", exit_codes=(0, 1, 2))
        assert "verdict" in result.stdout, result.stderr or result.stdout
        return result

    def report(self):
        """Return the report, without the search for fixes, which takes most of the time."""
        return self.run("--no-fixes").report


def gate(expectations, cluster, release=(), options="", **files):
    return Case(f"gate scenario.json {options}", cluster, release, scenario=scenario(expectations), **files)


def with_fix(case, fix):
    """Return the report on the same question with the changes of a fix."""
    changes = [change["entry"] for change in fix["changes"]]
    write_files(fix={"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Changes", "changes": changes})
    return case.run("--no-fixes", "--changes", "fix.json").report


def parsed(*objects):
    """Return typed objects, as the program reads them from a cluster file."""
    return list(load(["-"], stdin=io.BytesIO(json.dumps(m.as_list(objects)).encode())).objects)


def patched(obj, **parts):
    """Return a copy with a JSON merge patch applied."""
    result = copy.deepcopy(obj)
    for key, value in parts.items():
        if value is None:
            result.pop(key, None)
        else:
            result[key] = patched(result.get(key, {}), **value) if isinstance(value, dict) else value
    return result


def labeled(obj, labels):
    return patched(obj, metadata={"labels": labels})


def annotated(obj, annotations):
    return patched(obj, metadata={"annotations": annotations})


def container(cpu=500, **fields):
    """Return the `containers` field of a pod spec."""
    return {"containers": [m.pod_spec(cpu)["containers"][0] | fields]}


def web(replicas=1, cpu=500, **fields):
    """Return a Deployment whose pods have these fields."""
    return m.deployment("web", replicas, m.pod_spec(cpu, **fields))


def job(name="task", cpu=500, pod=None, **spec):
    template = {"metadata": {"labels": {"app": name}}, "spec": m.pod_spec(cpu, restartPolicy="Never") | (pod or {})}
    return m.manifest("batch/v1", "Job", name, m.NAMESPACE, spec={"template": template, **spec})


def cron_job(cpu=500, pod=None, **spec):
    spec |= {"schedule": "@daily", "jobTemplate": {"spec": job("daily", cpu, pod)["spec"]}}
    return m.manifest("batch/v1", "CronJob", "daily", m.NAMESPACE, spec=spec)


def with_last(objects, **parts):
    """Patch the last object, which for a running workload is its last pod."""
    return [*objects[:-1], patched(objects[-1], **parts)]
