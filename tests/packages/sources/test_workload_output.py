"""No input brings a workload's command line or output into a snapshot or a report."""

from pathlib import Path

import msgspec
import pytest

from kschedctl.objects.events import CoreEvent
from kschedctl.objects.meta import TimedCondition
from kschedctl.objects.pod import ContainerStateWaiting
from kschedctl.objects.workload_output import without_workload_output
from tests.support import cli
from tests.support import recorded_states as s
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")

SECRET = "zq7Mark"
HOOK = f'Exec lifecycle hook ([login {SECRET}]) for Container "main" failed - error: 1, message: "no\n{SECRET}"'
RUNC = "runc create failed: unable to start container process:"


def read(record_type, reason, message):
    return msgspec.convert({"reason": reason, "message": message}, record_type)


def cluster_with(container_status, event_message=""):
    pod = s.pod("web-abc-1", s.LIVE_RS, waiting="ContainerCreating")
    pod["status"]["containerStatuses"] = [{"name": "main", **container_status}]
    event = s.event(pod, "FailedPreStopHook", event_message, 1)
    return write_list("cluster.json", [s.node("a1"), s.LIVE, s.LIVE_RS, pod, event])


@pytest.mark.parametrize("record_type", [ContainerStateWaiting, CoreEvent, TimedCondition])
@pytest.mark.parametrize(
    ("reason", "message", "kept"),
    [
        ("PostStartHookError", HOOK, "PostStartHook failed"),
        ("FailedPostStartHook", SECRET, "PostStartHook failed"),
        ("FailedPreStopHook", HOOK, "PreStopHook failed"),
        ("Stalled", f"web-1: {HOOK}", "web-1: Exec lifecycle hook ***"),
        ("Stalled", f"HTTP lifecycle hook (/{SECRET}) failed", "HTTP lifecycle hook ***"),
        ("FailedSync", f"failed with PostStartHookError: command '{SECRET}'", "failed with PostStartHookError: ***"),
        ("Stalled", f"Readiness probe failed: {SECRET}", "Readiness probe failed: ***"),
        ("ExitCode1", f"Container failed with: {SECRET}", "Container failed with: ***"),
        (
            "Stalled",
            f'{RUNC} exec: "./a {SECRET}": stat ./a {SECRET}: no such file or directory: unknown',
            f"{RUNC} ***: no such file or directory",
        ),
        ("Stalled", f"web-1: OCI runtime start failed: [a {SECRET}]", "web-1: OCI runtime start failed: ***"),
        ("RunContainerError", f'{RUNC} exec: \\"a {SECRET}...', "***"),
        ("RunContainerError", f"starting sub-container [a {SECRET}]: exec format error", "***: exec format error"),
        ("RunContainerError", f"{RUNC} container init was OOM-killed", "***: container init was OOM-killed"),
        ("Failed", f"Error: object a not registered: {SECRET}", "Error: ***"),
        ("CrashLoopBackOff", f"a new runtime cannot run {SECRET}", "***"),
        ("Failed", f"Error: {SECRET} broke a new runtime: permission denied", "Error: ***: permission denied"),
        ("Failed", f"executable file `{SECRET}` not found in $PATH", "executable file: ***: not found in $PATH"),
        ("CreateContainerError", f'invalid environment variable "A={SECRET}"', "***: invalid environment variable"),
    ],
)
def test_record_keeps_only_what_failed(record_type, reason, message, kept):
    record = read(record_type, reason, message)

    assert (record.reason, record.message) == (reason, kept)
    assert read(record_type, reason, kept) == record


@pytest.mark.parametrize(
    ("reason", "message"),
    [
        ("CreateContainerConfigError", 'secret "db" not found'),
        ("Failed", 'Failed to pull image "web:2": not found'),
        ("FailedMount", 'exec: "mount.nfs": executable file not found in $PATH'),
        ("Failed", "Error: ImagePullBackOff"),
        ("Failed", 'Error: object "shop"/"db" not registered'),
        ("Failed", 'Error: secret "db" not found'),
        ("Failed", "Error: couldn't find key url in ConfigMap shop/web"),
        ("CrashLoopBackOff", "back-off 5m0s restarting failed container=main pod=web_shop(1)"),
        ("FailedCreatePodSandBox", f"{RUNC} container init was OOM-killed (memory limit too low?)"),
        ("PreStartHookError", "not enough cpus available to satisfy request"),
        ("PostStartHookError", ""),
    ],
)
def test_other_messages_stay(reason, message):
    assert read(CoreEvent, reason, message).message == message


def test_waiting_reason_loses_the_error_of_its_hook():
    assert read(ContainerStateWaiting, f"PostStartHookError: command '{SECRET}'", HOOK).reason == "PostStartHookError"


@pytest.mark.parametrize("command", ["snapshot convert", "explain -o json -c", "explain -o html -c", "explain -c"])
def test_export_and_existing_snapshot_show_only_the_reason(command):
    export = cluster_with({"state": {"waiting": {"reason": "PostStartHookError", "message": HOOK}}}, HOOK)
    snapshot = cli.run("snapshot", "convert", export, "--to", "snapshot").stdout
    assert snapshot.count("Hook failed") == 2
    Path("old.json").write_text(snapshot.replace("Hook failed", SECRET))

    for path in (export, "old.json"):
        output = cli.run(*command.split(), path).stdout
        assert "PostStartHookError" in output
        assert SECRET not in output


def test_redaction_keeps_a_reason_only_if_it_is_one_word():
    last_state = {"terminated": {"reason": f"killed by {SECRET}", "exitCode": 1}}
    export = cluster_with({"state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": last_state})

    output = cli.run("snapshot", "convert", export, "--to", "snapshot", "--redact", "names").stdout

    assert "CrashLoopBackOff" in output
    assert SECRET not in output


@pytest.mark.parametrize(
    "text",
    ["cannot reach https://me:{}@example.com/a", "mount -o password={} failed", 'name: Invalid value: "{}": bad'],
)
def test_snapshot_masks_messages_as_published_reports_do(text):
    message = text.format(SECRET)
    pod = s.pod("web-abc-1", s.LIVE_RS, waiting="ErrImagePull")
    pod["status"]["containerStatuses"][0]["state"]["waiting"]["message"] = message
    pod["status"]["conditions"] = [{"type": "PodScheduled", "status": "False", "message": message}]
    node = s.node("a1")
    node["status"]["conditions"] = [{"type": "Ready", "status": "False", "message": message}]
    export = write_list("cluster.json", [node, s.LIVE, s.LIVE_RS, pod, s.event(pod, "FailedMount", message, 1)])

    snapshot = cli.run("snapshot", "convert", export, "--to", "snapshot").stdout

    assert SECRET not in snapshot
    assert snapshot.count("***") == 4


@pytest.mark.parametrize(
    ("message", "is_kept"),
    [
        ("back-off 5m0s restarting failed container=main", True),
        ("unable to start container process: exec: ***: permission denied", True),
        ("OCI runtime create failed: runc create failed: exec: ***", True),
        ("starting sub-container [run hunter2]: exec: ***: permission denied", False),
        ("unable to start container process: exec: *** hunter2: permission denied", False),
    ],
)
def test_stored_message_stays_unless_it_quotes_the_workload(message, is_kept):
    cleaned = without_workload_output("CrashLoopBackOff", message)

    assert (cleaned == message, "hunter2" in cleaned) == (is_kept, False)
