"""Every line break of YAML ends a comment, in every reader."""

from pathlib import Path

import pytest
import yaml

from kschedctl.errors import InputError
from kschedctl.sources.load import load
from kschedctl.sources.parsing.document import load_document
from tests.support.sources import NODE, POD, list_of, node

pytestmark = pytest.mark.usefixtures("in_tmp_path")
BREAKS = ["\n", "\r\n", "\r", "\x85", "\u2028", "\u2029"]


def written(text, encoding="utf-8"):
    Path("input.yaml").write_bytes(text.encode(encoding))
    return "input.yaml"


def names(path):
    return [obj.name for obj in load([path]).objects]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_break", BREAKS)
def test_leading_comment_ends_at_the_line_break(line_break, encoding):
    path = written(f"# \xa7 1 \u2026\n{POD}".replace("\n", line_break), encoding)

    assert names(".") == ["a"]
    assert load_document(path).data["kind"] == "Pod"


@pytest.mark.parametrize("line_break", BREAKS)
@pytest.mark.parametrize("comment", ["---\n# pod", "--- # pod"])
def test_document_with_other_line_breaks_than_its_file_is_read(line_break, comment):
    assert names(written(NODE + comment + f"\n{POD}".replace("\n", line_break) + "\n")) == ["n1", "a"]


@pytest.mark.parametrize("line_break", BREAKS)
def test_large_list_is_read(line_break):
    text = "# nodes\n" + yaml.safe_dump(list_of(*(node(f"n{i}") for i in range(700))))

    assert len(names(written(text.replace("\n", line_break)))) == 700


@pytest.mark.parametrize("line_break", BREAKS[:3])
@pytest.mark.parametrize("text", [f"{NODE}---\nkind: [\n", '{\n"a":\n1,\n"b":\n2,\n"c" "d"}'])
def test_error_has_the_same_line(line_break, text):
    def line_of_error(content):
        with pytest.raises(InputError) as refused:
            load([written(content)])
        return refused.value.place.line

    assert line_of_error(text.replace("\n", line_break)) == line_of_error(text)
