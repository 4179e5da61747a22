"""No format quotes a rejected value that may be a secret."""

import json
from pathlib import Path

import pytest
from kschedctl.commands.mcp_results import tool_result
from kschedctl.commands.mcp_tools import ask

from kschedctl import Cluster
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.observer import SILENT
from kschedctl.reports.blocked_facts import QuotedRecord
from kschedctl.reports.layout.diagnostic import StepAction
from kschedctl.reports.masking import masked
from kschedctl.reports.quoted_values import mask_image
from kschedctl.sources.credentials import mask_message, mask_value
from kschedctl.sources.known_secrets import remembering_secrets
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.pull_requests import NAMESPACE, NODES, app, job, write

SECRET = "zq7Mark"
FORMATS = ("table", "wide", "json", "yaml", "markdown", "html", "github", "sarif", "junit")
FIELDS = {
    "variable": lambda value: ({}, {"env": [{"name": f"KEY={value}"}]}),
    "image": lambda value: ({}, {"image": f"https://name:{value}@registry.example/web:1"}),
    "placeholder": lambda value: ({}, {"image": f"${{IMAGE:-{value}}}"}),
    "port": lambda value: ({}, {"readinessProbe": {"tcpSocket": {"port": value}}}),
    "unknown-field": lambda value: ({}, {f"token={value}": 1, f"key={value}": 1}),
    "unknown-field-of-variable": lambda value: ({}, {"env": [{"name": "A", f"value:{value}": 1}]}),
    "choice": lambda value: ({"restartPolicy": value}, {}),
    "reference": lambda value: ({"serviceAccountName": value}, {}),
    "map-key": lambda value: ({"nodeSelector": {value: "a"}}, {}),
    "map-value": lambda value: ({"nodeSelector": {"a": value}}, {}),
}


def mistaken(field, value, name="web"):
    manifest = app(name)
    pod_fields, container_fields = FIELDS[field](value)
    manifest["spec"]["template"]["spec"] |= pod_fields
    manifest["spec"]["template"]["spec"]["containers"][0] |= container_fields
    return manifest


@pytest.fixture
def cluster(in_tmp_path):
    return write("cluster.yaml", [*NODES, NAMESPACE, app("web")])


@pytest.fixture
def formats_with(run, cluster):
    def search(text, manifest):
        outputs = [f"--output-file={name}=out.{name}" for name in FORMATS]
        run("gate", "-c", cluster, "-f", write("web.yaml", [manifest]), *outputs)
        return {name for name in FORMATS if text in Path(f"out.{name}").read_text()}

    return search


@pytest.mark.parametrize("field", FIELDS)
def test_no_format_has_a_rejected_secret(formats_with, field):
    assert formats_with(SECRET, mistaken(field, f"{SECRET}!")) == set()


@pytest.mark.parametrize(
    "value", [f"a/'\"\\<é\x01]  {SECRET}\n{SECRET}", f"{SECRET} " * 40 + "x"], ids=["odd", "long"]
)
@pytest.mark.parametrize("field", FIELDS)
def test_escaped_and_shortened_values_are_masked(formats_with, field, value):
    assert formats_with(SECRET, mistaken(field, value)) == set()


def test_neighbors_of_a_rejected_annotation_are_not_shown(formats_with):
    manifest = app("web")
    manifest["metadata"]["annotations"] = {"bad key": "a", "token": SECRET}

    assert formats_with(SECRET, manifest) == set()


def test_part_that_a_parser_quotes_is_masked(formats_with):
    spec = {"schedule": f"* * * * {SECRET}", "jobTemplate": {"spec": job("a", m.pod_spec(1))["spec"]}}

    assert formats_with(SECRET, m.manifest("batch/v1", "CronJob", "a", m.NAMESPACE, spec=spec)) == set()


def test_typo_stays_readable(formats_with):
    manifest = m.stateful_set("db", 1, m.pod_spec(1), podManagementPolicy="Paralel")

    assert formats_with("Paralel", manifest) == set(FORMATS)


def test_misspelled_field_is_not_masked(formats_with):
    manifest = app("web")
    manifest["spec"]["template"]["spec"]["containers"][0] |= {"env": [{"name": "A", "valu": "b"}], "work-dir": "/"}

    assert formats_with("***", manifest) == set()


def test_workload_keeps_a_name_that_is_rejected_elsewhere(formats_with):
    assert formats_with("oauth2-proxy", mistaken("choice", "oauth2-proxy", "oauth2-proxy")) == set(FORMATS)


@pytest.mark.parametrize("output", ["table", "wide", "json", "markdown", "html"])
@pytest.mark.parametrize("command", ["explain", "simulate"])
def test_other_commands_mask_too(run, cluster, command, output):
    manifests = [mistaken("image", SECRET, name) for name in ("a", "b")] + [mistaken("variable", SECRET)]
    text = run(command, "-c", cluster, "-f", write("all.yaml", manifests), "-o", output).out

    assert ("registry.example" in text, SECRET in text) == (True, False)


def test_image_with_a_login_is_no_placeholder(run, cluster):
    result = run("gate", "-c", cluster, "-f", write("web.yaml", [mistaken("image", "TOKEN")]), "-o", "json")

    assert json.loads(result.out)["verdict"] == "no"


@pytest.mark.parametrize(
    "value",
    [
        "",
        "IfNotPresnt",
        "My_App",
        "REPLACE_ME",
        "512Mi",
        "110%",
        "*/5 * * *",
        "web-1.2.3+rc1",
        "${NAME}",
        "../k8s",
        "==",
        "Not In",
        "512MiB",
        "m5.2xlarge",
        "setHostnameAsFQDN",
        "Web-7d9f8c6b5-x2x4z",
    ],
)
def test_harmless_value_is_kept(value):
    assert mask_value(value) == value


@pytest.mark.parametrize(
    "value",
    ["hunter2", "ghp_AbCdEFgh", "name:word", "four words or more", "c2VjcmV0==", "pa$sword", "4111 1111 1111 1111"],
)
def test_other_value_is_masked(value):
    assert (mask_value(value), mask_value(f"KEY={value}")) == ("***", "KEY=***")


@pytest.mark.parametrize(
    "image",
    ["r.example/app:", "r.example/App:3f2a1bc", "${REGISTRY}/app:IMAGE_TAG", "ko://a/b", "a:{{ .Values.tag }}"],
)
def test_harmless_image_is_kept(image):
    assert mask_image(image) == image


@pytest.mark.parametrize(
    "text",
    [
        "Endpoint=sb://bus.example/;SharedAccessKeyName=root;SharedAccessKey={};EntityPath=jobs",
        "host=db password={} sslmode=require",
        "refused: DB_TOKEN={}",
    ],
)
@pytest.mark.parametrize("value", [f"{SECRET}+/=", f'"a {SECRET}"'])
def test_credential_in_a_record_is_masked(text, value):
    assert masked([text.format(value)]) == [text.format("***")]


def test_labels_and_names_are_no_credentials():
    texts = ["topologyKey=topology.k8s.aws/zone-id", "key=a8f3k2:NoSchedule", "secret=db-login", "vault-token=true"]
    assert masked(texts) == texts


def test_assistant_gets_records_masked_and_escaped(in_tmp_path):
    pod = s.pod("web-abc-1", s.LIVE_RS, waiting="ErrImagePull")
    message = f"\x1b[2J\u202e https://me:{SECRET}@registry.example/v2?sig={SECRET} AccountKey={SECRET}"
    pod["status"]["containerStatuses"][0]["state"]["waiting"]["message"] = message
    cluster = Cluster.load(write("cluster.yaml", [s.node("a1"), s.LIVE, s.LIVE_RS, pod]))

    result = tool_result(ask("explain", {"namespace": m.NAMESPACE}, cluster, SILENT), cluster, [message])

    assert "https://***@registry.example/v2?***" in str(result["facts"])
    assert not [text for text in (SECRET, r"\u001b", r"\u202e") if text in json.dumps(result)]


@pytest.mark.parametrize(
    "form",
    [
        "mount -o user=app,pass=VALUE",
        "DB_PASS=VALUE",
        "dial app:VALUE@tcp(db:3306)/a",
        "Authorization: Bearer VALUE",
        'headers {"Authorization":["Basic VALUE"]}',
        '{"password":"VALUE","user":"app"}',
        r'body "{\"apiKey\": \"VALUE\"}"',
    ],
)
def test_credential_is_neither_stored_nor_published(form):
    message = form.replace("VALUE", "x7Kq2Zp9")

    assert [mask_message(message), *masked([message])] == [form.replace("VALUE", "***")] * 2


def test_commands_go_together_if_one_would_hold_the_mask():
    commands = ["kubectl delete pod web", f"kubectl run web --env=PASSWORD={SECRET}"]
    actions = [StepAction("Recreate it", commands=commands), StepAction("Delete it", commands=commands[:1])]

    assert [action.commands for action in masked(actions)] == [[], commands[:1]]


def test_value_that_a_report_rejects_is_masked_in_later_messages_of_that_command_only():
    with remembering_secrets():
        masked(f'spec.dnsPolicy: Unsupported value: "{SECRET}"')
        assert masked(f"no policy {SECRET}") == "no policy ***"

    assert masked(f"no policy {SECRET}") == f"no policy {SECRET}"


@pytest.mark.parametrize("value", ['string "swordfish"', "number 48151623"])
@pytest.mark.parametrize("field", ["env[0].value", "args", "command[1]"])
def test_variable_or_argument_of_the_wrong_type_is_masked_however_it_reads(field, value):
    message = masked(f"web.yaml, line 9: spec.containers[0].{field}: expected a list, got the {value}")

    assert message.rstrip('"').endswith("***")


@pytest.mark.parametrize("message", ["bypass=true", '{"secret":"db-login"}', "authorization failed: token expired"])
def test_words_that_resemble_a_credential_stay(message):
    assert mask_message(message) == message


def test_output_of_a_hook_in_an_old_report_is_not_published():
    message = 'Exec lifecycle hook ([login]) failed, message: "x7Kq2Zp9"'
    pod = NamedObject(kind="Pod", name="web")
    record = QuotedRecord(
        object=pod, gone=False, others=0, age_seconds=1, reason="FailedPostStartHook", message=message
    )

    assert "x7Kq2Zp9" not in str(masked({"recorded": [record], "evidence": [f"It shows {message}."]}))


@pytest.mark.parametrize("reason", ["CrashLoopBackOff", "RunContainerError", "Error"])
def test_last_exit_of_a_container_is_published(reason):
    message = "container=main lastState=OOMKilled exitCode=137"
    pod = NamedObject(kind="Pod", name="web")
    record = QuotedRecord(object=pod, gone=False, others=0, age_seconds=1, reason=reason, message=message)

    assert masked({"recorded": [record]}) == {"recorded": [record]}
