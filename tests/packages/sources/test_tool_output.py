"""Output of kubectl and Helm as people save it."""

import io
import itertools
import json

import pytest
import yaml

from kschedctl.errors import InputError, InputErrors
from kschedctl.sources.load import load
from tests.support.sources import NODE, POD, list_of, node, pod


def as_json(data):
    return json.dumps(data, indent=2) + "\n"


def read(text, **options):
    return load(["-"], stdin=io.BytesIO(text.encode()), **options)


def names(loaded):
    return [obj.name for obj in loaded.objects]


def codes(loaded):
    return [note.code for header in loaded.headers for note in header.notes]


FORMATS = [as_json, yaml.safe_dump]
NOTICES = [
    "",
    "Warning: v1 Endpoints is deprecated in v1.33+; use: EndpointSlice\n",
    "W0301 10:00:00.123456   12 warnings.go:70] deprecated\n",
    "WARNING: Kubernetes configuration file is group-readable.\n",
    "\x1b[33;1mWarning:\x1b[0m deprecated\n",
    "walk.go:74: found symbolic link in path\n",
    "Pulled: example.org/shop:1\nDigest: sha256:00\n",
    "No resources found in shop namespace.\n",
]


@pytest.mark.parametrize("notice", NOTICES)
def test_concatenated_kubectl_outputs_with_warnings_are_read(notice):
    for first, second, newline in itertools.product(FORMATS, FORMATS, ["\n", "\r\n"]):
        text = notice + first(list_of(node("n1"))) + notice + second(list_of(node("n1"), pod("a")))
        loaded = read(text.replace("\n", newline))

        assert (names(loaded), codes(loaded)) == (["n1", "a"], [])
        assert "name" in text.splitlines()[loaded.place_of(1, ("metadata", "name")).line - 1]


def test_handwritten_objects_still_need_a_separator():
    with pytest.raises(InputErrors) as raised:
        read(POD + NODE, check_fields=True)
    assert "---" in raised.value.problems[0].hint


def test_duplicate_manifest_keeps_unknown_fields_with_their_object():
    loaded = read("---\n".join([NODE, NODE, POD + "sepc: {}\n"]), check_fields=True)

    assert [loaded.objects[field.index].name for field in loaded.unknown] == ["a"]


@pytest.mark.parametrize("dump", FORMATS)
@pytest.mark.parametrize("error", ["Error from server (Forbidden): pods is forbidden", "error: timed out"])
def test_error_line_is_a_caveat_in_a_cluster_and_an_error_in_manifests(dump, error):
    text = dump(list_of(pod("a"))) + error

    assert codes(read(text)) == ["collection-error"]
    with pytest.raises(InputError, match="reports an error"):
        read(text, check_fields=True)


def test_helm_notice_with_cr_line_endings_is_skipped():
    assert names(read(f"Pulled: example.org/shop:1\n---\n{POD}".replace("\n", "\r"))) == ["a"]


def test_saved_api_error_is_a_caveat():
    assert codes(read(NODE + "---\n{apiVersion: v1, kind: Status, code: 403}")) == ["collection-error"]


@pytest.mark.parametrize("kind", [" Pod ", "\uff30\uff4f\uff44"])
def test_kind_with_spaces_or_non_ascii_letters_is_rejected(kind):
    with pytest.raises(InputError, match="no matches for kind"):
        read(as_json(list_of(pod() | {"kind": kind})))


def test_helm_dry_run_yields_hooks_and_manifests_in_the_release_namespace():
    hook, web, example = (f"---\n{yaml.safe_dump(pod(name))}" for name in ("hook", "web", "example"))
    text = (
        'Release "shop" has been upgraded. Happy Helming!\nNAME: shop\nLAST DEPLOYED: Sun Mar  1 10:00:00 2026\n'
        f"NAMESPACE: prod\nCOMPUTED VALUES:\nkind: x\n\nHOOKS:\n{hook}MANIFEST:\n{web}\nNOTES:\nTry:\n{example}"
    )

    assert [obj.full_name for obj in read(text, check_fields=True).objects] == ["prod/hook", "prod/web"]


def cluster_info(dump, *namespaces):
    text = dump(list_of(node("n1"), kind="NodeList"))
    for pods in namespaces:
        text += dump(list_of(kind="EventList")) + dump(list_of(*map(pod, pods), kind="PodList"))
        for name in pods:
            marker = f"logs for container c of pod default/{name} ====\n"
            text += f"==== START {marker}error: \0x\n---\n{dump(pod('logged'))}no newline==== END {marker}"
    return text


@pytest.mark.parametrize("dump", FORMATS)
def test_cluster_info_dump_stdout_is_read_and_checked_for_gaps(dump):
    whole = cluster_info(dump, ["a"], [], [], ["b"])

    assert (names(read(whole)), codes(read(whole))) == (["n1", "a", "b"], [])
    assert codes(read(cluster_info(dump, ["a"], []))) == ["namespace-only"]
    assert codes(read(whole[:-60])) == ["list-truncated"]
    assert codes(read(whole + dump(list_of(kind="EventList")))) == ["list-truncated"]


@pytest.mark.parametrize("dump", FORMATS)
@pytest.mark.parametrize(("pages", "is_complete"), [([2], False), ([2, 0], False), ([2, 1, 0], True)])
def test_paginated_list_needs_all_later_pages(dump, pages, is_complete):
    def page(remaining):
        paging = {"continue": f"t{remaining}", "remainingItemCount": remaining} if remaining else {}
        return list_of(pod(f"p{remaining}"), kind="PodList") | {"metadata": {"resourceVersion": "5", **paging}}

    assert codes(read("".join(dump(page(n)) for n in pages))) == ([] if is_complete else ["list-truncated"])


@pytest.mark.parametrize(
    ("text", "message", "command"),
    [
        ("Name:   web\nNamespace:  shop\nNode:  <none>\n", "describe", "kubectl get pod web -n shop -o yaml"),
        ("Warning: old\nNAME   READY   STATUS\nweb    1/1     Running\n", "table", "-o yaml"),
        ("pod/web\npod/db\n", "-o name", "-o yaml"),
        ("NAME: shop\nLAST DEPLOYED: today\nSTATUS: deployed\n", "Helm release", "helm get manifest"),
    ],
)
def test_describe_or_table_output_is_rejected_with_correct_command(text, message, command):
    with pytest.raises(InputError, match=message) as raised:
        read(text, check_fields=True)
    assert command in raised.value.hint
