"""Cloud node names are shortened for reading, and stay exact where they are copied or compared."""

import pytest

from kschedctl.objects.text.phrases import nodes_phrase
from kschedctl.reports.layout.document import EVENT_LABEL, FactList, Headline, ReportDocument
from kschedctl.reports.layout.node_names import NamedNode, count_by_pool_or_zone, shared_suffix
from kschedctl.reports.layout.output_media import OutputMedium
from kschedctl.reports.layout.tone import Tone
from kschedctl.writers.short_node_names import with_short_node_names

SUFFIX = ".eu-west-1.compute.internal"
NAME = f"ip-10-0-0-1{SUFFIX}"
NODES = [NamedNode(pool + zone, pool, f"eu-{zone}") for pool in "pqrs" for zone in "ab"]


def written(text, label="note", medium=OutputMedium.TABLE):
    document = ReportDocument(
        Headline(Tone.NO, ""), blocks=[FactList.from_pairs([(label, text)])], nodes=[NamedNode(NAME)]
    )
    return with_short_node_names(document, medium).blocks[0].facts[0].texts[0]


def test_node_domain_suffix_is_dropped_in_sentences():
    assert written(f"fits ({NAME}), on {NAME}.") == "fits (ip-10-0-0-1), on ip-10-0-0-1."


@pytest.mark.parametrize(
    "text",
    [f"run kubectl uncordon {NAME}", f"hostname={NAME}", f"In [a, {NAME}]", f"kube-system/etcd-{NAME}"],
)
def test_commands_label_values_and_pod_names_keep_full_node_name(text):
    assert written(text) == text


def test_events_and_wide_output_keep_full_names():
    assert written(NAME, EVENT_LABEL) == written(NAME, medium=OutputMedium.WIDE) == NAME


@pytest.mark.parametrize(
    ("names", "suffix"),
    [
        ([NAME, "other"], SUFFIX),
        ([NAME, "ip-10-0-0-1"], ""),
        (["10.100.200.101"], ""),
        (["a.lan"], ""),
        ([], ""),
    ],
)
def test_common_domain_suffix_is_detected_only_if_safe_to_drop(names, suffix):
    assert shared_suffix(names) == suffix


def test_long_node_lists_are_replaced_by_a_count():
    assert [nodes_phrase(names) for names in ([NAME], ["a", "b"], [NAME, "b"])] == [
        NAME,
        "a and b",
        "2 nodes",
    ]


@pytest.mark.parametrize(
    ("names", "lines"),
    [
        ("pa pb", ["in pool p"]),
        ("pa qa ra sa", ["in zone eu-a"]),
        ("pa pb qa", ["2 in pool p", "1 in pool q"]),
        ("pa pb qa ra", ["2 in pool p", "2 in other pools"]),
        ("pa unknown", []),
    ],
)
def test_nodes_are_summarized_by_pool_or_zone(names, lines):
    assert count_by_pool_or_zone(names.split(), NODES, 2) == lines


@pytest.mark.parametrize(
    ("node_type", "pool"), [("m6i.2xlarge", None), ("m7i.metal-24xl", "web"), ("ecs.g6.xlarge", "ecs.g6.xlarge")]
)
def test_node_named_after_its_type_keeps_its_name(node_type, pool):
    document = ReportDocument(Headline(Tone.NO, node_type), nodes=[NamedNode(node_type, pool)])
    assert with_short_node_names(document, OutputMedium.TABLE).verdict == document.verdict


def test_name_keeps_its_suffix_beside_its_own_short_form():
    text = "Change nodeName from ip-1 to ip-1.ec2.internal"
    document = ReportDocument(Headline(Tone.NO, text), nodes=[NamedNode("ip-1.ec2.internal")])
    assert with_short_node_names(document, OutputMedium.TABLE).verdict == document.verdict
