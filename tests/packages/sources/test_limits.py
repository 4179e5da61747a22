"""Input limits: memory and time are proportional to the retained data, and decompression is bounded."""

import gzip
import io
import os
import tarfile
import tracemalloc

import pytest

from kschedctl.errors import InputError, InputErrors, KschedError
from kschedctl.objects.quantity import parse_quantity
from kschedctl.sources.files import archive, compression, content
from kschedctl.sources.load import load
from kschedctl.sources.manifests.charts import is_chart
from tests.support.sources import NODE, POD

MEGABYTE = 2**20


def loaded(text):
    return load(["-"], stdin=io.BytesIO(text))


def peak_of(text):
    tracemalloc.start()
    try:
        loaded(text)
    except KschedError:
        pass
    finally:
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
    return peak


@pytest.mark.slow
@pytest.mark.parametrize(
    "text",
    [
        pytest.param(b"\n" * MEGABYTE, id="blank lines"),
        pytest.param(b"#\n" * (MEGABYTE // 2), id="comments"),
        pytest.param(b" " * MEGABYTE, id="spaces"),
        pytest.param(b" \t\r\n" * (MEGABYTE // 4), id="blank lines of Windows"),
        pytest.param(POD.encode() + b"\n" * MEGABYTE, id="blank lines after an object"),
        pytest.param(b"\n" * MEGABYTE + b"---\n" + POD.encode(), id="blank lines before an object"),
        pytest.param(b"a: {\n" + b"\n" * MEGABYTE + b"]", id="blank lines before a mistake"),
        pytest.param(b"{" + b"\n" * MEGABYTE, id="JSON that is cut off after blank lines"),
    ],
)
def test_whitespace_and_comments_use_bounded_memory(text):
    assert peak_of(text) < 12 * len(text)


@pytest.mark.parametrize("padding", ["\n", "#\n", "  \r\n"], ids=["blank lines", "comments", "spaces"])
@pytest.mark.parametrize("is_in_list", [False, True], ids=["object", "item of a List"])
def test_short_lines_after_an_object_use_bounded_memory(padding, is_in_list):
    item = POD.replace("\n", "\n  ").removesuffix("  ")
    start = f"apiVersion: v1\nkind: List\nitems:\n- {item}" if is_in_list else POD
    text = (start + padding * 100_000).encode()

    assert loaded(text).objects == loaded(start.encode()).objects
    assert peak_of(text) < 12 * len(text)


def test_a_gzip_bomb_is_refused(monkeypatch, tmp_path):
    monkeypatch.setattr(content, "SMALL_UNPACKED_BYTES", MEGABYTE)
    bomb = tmp_path / "bomb.yaml"
    bomb.write_bytes(gzip.compress(b" " * 20 * MEGABYTE))
    with pytest.raises(InputError, match=r"unpacks to more than 1 MiB") as refused:
        load([str(bomb)])
    assert "gunzip" in (refused.value.hint or "")


def tar_header(name, size, kind=tarfile.REGTYPE):
    entry = tarfile.TarInfo(name)
    entry.size = size
    entry.type = kind
    return entry.tobuf()


@pytest.fixture
def traced_memory():
    tracemalloc.start()
    yield
    tracemalloc.stop()


@pytest.mark.parametrize("is_archive", [False, True])
def test_large_gzip_bomb_is_refused_without_keeping_its_content(tmp_path, traced_memory, is_archive):
    header = tar_header("a.yaml", 8 * MEGABYTE) if is_archive else b""
    part = gzip.compress(header + b" " * 8 * MEGABYTE)
    bomb = tmp_path / "bomb.gz"
    bomb.write_bytes(part * 700)
    assert content.max_unpacked_size(bomb.stat().st_size) > 500 * MEGABYTE

    with pytest.raises(InputError, match=r"more than \d+ MiB"):
        load([str(bomb)])

    assert tracemalloc.get_traced_memory()[1] < 200 * MEGABYTE


def test_bomb_in_a_header_of_a_packaged_chart_is_not_unpacked(tmp_path, traced_memory):
    header = tar_header("name", 600 * MEGABYTE, tarfile.GNUTYPE_LONGNAME)
    bomb = tmp_path / "chart.tgz"
    bomb.write_bytes(gzip.compress(header) + gzip.compress(b"a" * MEGABYTE) * 600)

    assert not is_chart(str(bomb))
    assert tracemalloc.get_traced_memory()[1] < 20 * MEGABYTE


@pytest.mark.parametrize("max_unmeasured_bytes", [0, MEGABYTE, 3 * MEGABYTE // 2, 4 * MEGABYTE])
def test_content_that_is_measured_first_is_read_whole(monkeypatch, max_unmeasured_bytes):
    monkeypatch.setattr(compression, "MAX_UNMEASURED_BYTES", max_unmeasured_bytes)
    monkeypatch.setattr(archive, "MAX_UNMEASURED_BYTES", max_unmeasured_bytes)
    files = {f"{letter}.yaml": letter.encode() * MEGABYTE for letter in "abc"}
    tar = b"".join(tar_header(name, len(data)) + data for name, data in files.items()) + bytes(1024)
    source = content.Input.from_bytes("dump.tgz", gzip.compress(tar))

    assert source.read() == tar
    assert archive.read_members(source, lambda path: True) == (files, 0)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-32"])
def test_only_plain_utf8_stays_mapped_and_no_mark_remains(tmp_path, encoding):
    (tmp_path / "a.yaml").write_text("name: é\n", encoding)

    text = content.Input(str(tmp_path / "a.yaml")).read()

    assert bytes(text) == "name: é\n".encode()
    assert isinstance(text, bytes) == (encoding != "utf-8")


def test_invalid_byte_after_a_mark_is_reported_with_its_line():
    with pytest.raises(InputError, match="0xe9") as refused:
        loaded(b"\xef\xbb\xbfkind: Pod\nname: \xe9\n")
    assert refused.value.place.line == 2


@pytest.mark.parametrize("separator", [b"", b"---\n"])
def test_appended_outputs_with_marks_are_all_read(separator):
    outputs = [f"apiVersion: v1\nkind: Node\nmetadata: {{name: {name}, uid: {name}}}\n" for name in "ab"]

    objects = loaded(separator.join(output.encode("utf-8-sig") for output in outputs)).objects

    assert [node.name for node in objects] == ["a", "b"]


def test_stdin_over_size_limit_is_rejected(monkeypatch):
    monkeypatch.setattr(content, "MAX_UNPACKED_BYTES", MEGABYTE)
    with pytest.raises(InputError, match="exceeds 1 MiB"):
        loaded(b" " * 2 * MEGABYTE)


@pytest.mark.parametrize(
    "amount",
    [
        pytest.param('"' + "1" * 200_000 + '"', id="digits"),
        pytest.param('"0.' + "1" * 200_000 + '"', id="digits after the point"),
        pytest.param("1e" + "1" * 200_000, id="digits of the exponent"),
        pytest.param("1" * 200_000, id="digits without quotes"),
        pytest.param("0x" + "f" * 200_000, id="hexadecimal digits"),
    ],
)
def test_quantity_with_200000_digits_is_rejected_with_short_error(amount):
    text = f"{NODE}status: {{allocatable: {{cpu: {amount}}}}}\n".encode()
    with pytest.raises(InputError, match="is not a valid quantity") as refused:
        loaded(text)
    assert len(refused.value.message) < 300


@pytest.mark.parametrize("form", ["1e20", "100000000000000000000", "18446744073709551615", '"100000000000000000000"'])
@pytest.mark.parametrize("json", [False, True], ids=["yaml", "json"])
def test_quantity_over_64_bits_keeps_its_value(form, json):
    text = f"{NODE}status: {{allocatable: {{a: {form}}}}}\n"
    if json:
        head = '"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}'
        text = f'{{{head}, "status": {{"allocatable": {{"a": {form}}}}}}}'
    (node,) = loaded(text.encode()).objects
    amount = node.status.allocatable["a"]
    assert not isinstance(amount, int)
    assert parse_quantity(amount) == parse_quantity(form.strip('"'))


def test_named_pipe_in_directory_is_skipped(tmp_path):
    os.mkfifo(tmp_path / "a.yaml")
    (tmp_path / "b.yaml").write_text(NODE)
    assert len(load([str(tmp_path)]).objects) == 1


def test_non_utf8_file_name_is_escaped_in_errors(tmp_path):
    path = os.fsdecode(os.fsencode(tmp_path) + b"/\xff.yaml")
    with open(path, "w") as file:
        file.write("a: [")
    with pytest.raises(InputError) as refused:
        load([path])
    assert refused.value.place is not None
    assert str(refused.value.place.file).endswith("/\\xff.yaml")


def test_path_with_nul_byte_is_rejected():
    with pytest.raises(InputError, match="invalid character"):
        load(["a\0b"])


@pytest.mark.parametrize("kind", ["Node", "Pod", "Service"])
def test_cluster_objects_require_a_name_but_manifests_do_not(kind):
    text = f"{NODE}---\napiVersion: v1\nkind: {kind}\nmetadata: {{generateName: a-}}\n".encode()
    with pytest.raises(InputError, match=f"{kind} without metadata.name"):
        loaded(text)
    assert len(load(["-"], stdin=io.BytesIO(text), check_fields=True).objects) == 2


def test_every_object_without_name_is_reported():
    with pytest.raises(InputErrors) as refused:
        loaded(b'{"apiVersion": "v1", "kind": "Pod"}\n{"apiVersion": "v1", "kind": "Pod"}')
    assert [problem.place.document for problem in refused.value.problems] == [1, 2]


@pytest.mark.parametrize("path", ["a" * 5_000, "a/" * 3_000, "x\n" * 200], ids=["long", "deep", "lines"])
def test_overlong_path_is_rejected(path):
    with pytest.raises(InputError):
        load([path])
