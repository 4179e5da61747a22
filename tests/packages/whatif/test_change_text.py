"""Parsing changes from text, and the errors for invalid ones."""

import pytest

from kschedctl.errors import InputError, UsageError
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node, Taint
from kschedctl.simulation.modes import FailMode
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_syntax import CHANGE_SYNTAXES
from kschedctl.whatif.changes.change_text import describe_change, parse_change
from kschedctl.whatif.changes.changes import (
    AddNode,
    Cordon,
    Delete,
    DrainNodes,
    FailDomain,
    LabelNodes,
    Patch,
    RemoveNode,
    Scale,
    TaintNodes,
)

NODE = "kind: Node\napiVersion: v1\nmetadata: {name: n9}\n"


def parse(kind, text, directory):
    return parse_change(kind, text, ChangeContext(directory=directory))


FORMS = pytest.mark.parametrize(
    ("kind", "text", "change"),
    [
        ("drain", "zone=eu-1b", DrainNodes("zone=eu-1b")),
        ("remove-node", "n4", RemoveNode("n4")),
        ("cordon", "n4", Cordon("n4")),
        ("uncordon", "n4", Cordon("n4", cordoned=False)),
        ("scale", "deployment/web=5", Scale("deployment/web", 5)),
        ("scale", "shop/deploy/web=0", Scale("shop/deploy/web", 0)),
        ("delete", "sts/db", Delete("sts/db")),
        ("taint", "n4 gpu=a:NoSchedule", TaintNodes("n4", Taint("gpu", "a", "NoSchedule"), False)),
        ("taint", "n4 gpu:NoExecute-", TaintNodes("n4", Taint("gpu", "", "NoExecute"), True)),
        ("taint", "a in (b, c) gpu-", TaintNodes("a in (b, c)", Taint("gpu", "", ""), True)),
        ("label", "n4 x.io/disk=ssd", LabelNodes("n4", "x.io/disk", "ssd")),
        ("label", "n4 disk=", LabelNodes("n4", "disk", "")),
        ("label", "a=b disk-", LabelNodes("a=b", "disk", None)),
        ("fail-domain", "zone=eu-1b", FailDomain("zone", "eu-1b")),
        ("add-node", "like=n4", AddNode(1, like="n4")),
        ("add-node", "like=n4=3", AddNode(3, like="n4")),
        ("add-node", "like=zone=eu-1b", AddNode(1, like="zone=eu-1b")),
    ],
)


@FORMS
def test_each_change_syntax_is_parsed(kind, text, change, tmp_path):
    assert parse(kind, text, tmp_path) == [change]


def test_extra_spaces_between_node_and_label_are_ignored(tmp_path):
    assert parse("label", "n4  disk=ssd", tmp_path) == [LabelNodes("n4", "disk", "ssd")]


@FORMS
def test_change_is_formatted_in_its_input_syntax(kind, text, change):
    assert describe_change(change) == f"{kind} {text}"


@pytest.mark.parametrize(
    ("change", "text"),
    [
        (AddNode(2, template=Node(metadata=ObjectMeta(name="big"))), "add-node big=2"),
        (Patch({"kind": "Node", "metadata": {"name": "n4"}}), "patch Node/n4"),
        (FailDomain("zone", "b", FailMode.UNREACHABLE), "fail-domain zone=b (unreachable)"),
    ],
)
def test_file_based_and_fail_mode_changes_get_a_descriptive_text(change, text):
    assert describe_change(change) == text


@pytest.mark.parametrize(("text", "count"), [("n.yaml", 1), ("n.yaml=4", 4), ("a=2/n.yaml", 1)])
def test_add_node_reads_a_file_with_an_optional_count(text, count, tmp_path):
    (tmp_path / "a=2").mkdir()
    for file in ("n.yaml", "a=2/n.yaml"):
        (tmp_path / file).write_text(NODE)
    [change] = parse("add-node", text, tmp_path)
    assert (change.count, change.template.name) == (count, "n9")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        pytest.param("metadata: {name: n9}\nspec: {taint: []}\n", "spec.taint: unknown field", id="misspelt"),
        pytest.param("metadata: {lables: {}, name: n9}\n", "metadata.lables: unknown field", id="labels"),
        pytest.param("spec: {}\n", "Node without metadata.name", id="nameless"),
    ],
)
def test_invalid_node_file_is_an_input_error(text, message, tmp_path):
    (tmp_path / "n.yaml").write_text(f"apiVersion: v1\nkind: Node\n{text}")
    with pytest.raises(InputError) as caught:
        parse("add-node", "n.yaml", tmp_path)
    assert message in str(caught.value)


@pytest.mark.parametrize("kind", CHANGE_SYNTAXES)
def test_documented_example_of_every_change_parses(kind, tmp_path):
    (tmp_path / CHANGE_SYNTAXES["patch"].example).write_text("kind: Node\nmetadata: {name: n4}\n")
    assert parse(kind, CHANGE_SYNTAXES[kind].example, tmp_path)


WRONG = {
    "scale": {
        "web": "missing replica count",
        "web=3": "'web' has no kind",
        "deployment/web=": "invalid replica count ''",
        "deployment/web=-1": "invalid replica count '-1'",
        "deployment/web=two": "invalid replica count 'two'",
        "deployment/web=2147483648": "2147483648 exceeds the limit of 2,147,483,647",
        "deployment/=2": "expected KIND/NAME or NAMESPACE/KIND/NAME, got 'deployment/'",
        "a/b/c/d=2": "expected KIND/NAME or NAMESPACE/KIND/NAME, got 'a/b/c/d'",
    },
    "priority": {
        "deployment/web": "missing PriorityClass",
        "web=high": "'web' has no kind",
        "pod/web=2000001001": "priority 2000001001 is out of range",
    },
    "delete": {
        "web": "'web' has no kind",
        "deployment/": "expected KIND/NAME or NAMESPACE/KIND/NAME, got 'deployment/'",
        "/web": "expected KIND/NAME or NAMESPACE/KIND/NAME, got '/web'",
        "a//b": "expected KIND/NAME or NAMESPACE/KIND/NAME, got 'a//b'",
        " ": "the value is empty",
    },
    "taint": {
        "n4": "expected nodes and a taint in one quoted argument",
        "gpu=a:NoSchedule": "expected nodes and a taint in one quoted argument",
        "n4 gpu=a": "taint 'gpu=a' is missing an effect",
        "n4 gpu=a:Never": "invalid taint effect 'Never'; expected one of NoSchedule, PreferNoSchedule, NoExecute",
        "n4 gpu=a:": "invalid taint effect ''",
        "n4 =a:NoSchedule": "invalid label key '': name part must be non-empty",
        "n4 g!=a:NoSchedule": "invalid label key 'g!'",
    },
    "label": {
        "n4": "expected nodes and a label in one quoted argument",
        "disk=ssd": "expected nodes and a label in one quoted argument",
        "n4 disk": "label 'disk' needs a value, or a trailing - to remove it",
        "n4 =ssd": "invalid label key ''",
        "n4 disk=s=d": "invalid label value 's=d'",
        "n4 -": "invalid label key ''",
    },
    "fail-domain": {
        "zone": "missing value for label zone",
        "zone=": "missing value for label zone",
        "=x": "invalid label key ''",
        "zone=a,b": "invalid label value 'a,b'",
        "zone==a": "invalid label value '=a'",
        "zone in (a)": "missing value for label zone in (a)",
    },
    "add-node": {
        "like=": "missing node name",
        "like==3": "missing node name",
        "like=n4=9999999999": "9999999999 exceeds the limit of 50,000",
        "n4": "file n4 not found; to copy an existing node, use like=n4",
        "n4=3": "file n4 not found; to copy an existing node, use like=n4",
        "none.yaml=x": "file none.yaml=x not found",
        "patch.yaml": "patch.yaml contains no Node",
    },
    "patch": {
        '{"spec": {}}': "inline patches are not supported; pass a file, or - for stdin",
        "[]": "inline patches are not supported; pass a file, or - for stdin",
        "": "the value is empty",
    },
    "drain": {"": "the value is empty"},
}


@pytest.mark.parametrize(
    ("kind", "text", "reason"),
    [(kind, text, reason) for kind, texts in WRONG.items() for text, reason in texts.items()],
)
def test_malformed_change_error_shows_the_syntax_and_an_example(kind, text, reason, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "patch.yaml").write_text("kind: Pod\napiVersion: v1\nmetadata: {name: x}\n")
    with pytest.raises(UsageError) as raised:
        parse_change(kind, text, ChangeContext())
    assert raised.value.message.startswith(f"{kind} {text!r}: {reason}")
    known = CHANGE_SYNTAXES[kind]
    assert raised.value.hint == f"Write {known.metavar}, for example {known.quoted_example}."


@pytest.mark.parametrize(
    "patch", ["spec: {}", "- a", "kind: Node", "kind: Node\nmetadata: []", "kind: Node\nmetadata: {}"]
)
def test_patch_without_kind_and_name_is_rejected(patch, tmp_path):
    (tmp_path / "p.yaml").write_text(patch)
    with pytest.raises(UsageError, match="a patch must be an object with kind and metadata"):
        parse("patch", "p.yaml", tmp_path)
