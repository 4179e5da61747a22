"""A diff applies with Git, and shows no line that may hold a secret."""

import contextlib
import random
import subprocess
from pathlib import Path

import pytest

from kschedctl.gitops.charts.secrecy import public_texts
from kschedctl.gitops.edits.patch import EditedFile, file_patch, shown_edits
from kschedctl.gitops.edits.secret_lines import SecretLines
from kschedctl.objects.reporting.report_object import NamedObject
from tests.support.gitops import deployment, git, helm_release, write_checkout

pytestmark = [pytest.mark.needs("git"), pytest.mark.usefixtures("in_tmp_path")]
SECRETS = SecretLines([deployment(env=[{"name": "LOGIN", "value": "swordfish"}])])


def applied(file):
    """Apply the file's patch as it asks to be, and return it."""
    write_checkout("head", {} if file.old_text is None else {file.name: file.old_text})
    patch = file_patch([file], SECRETS)
    git(*patch.apply_command.split()[1:], stdin=patch.diff.encode())
    assert Path("head", file.name).read_bytes() == file.new_text.encode()
    return patch


@pytest.mark.parametrize("name", ["a/values.yaml", 'größe "x" #1.yaml'])
@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("a: 1\r\nb: 2\r\n", "a: 1\r\nb: 3\r\n"),
        ("a: 1\nb: 2", "a: 1\nb: 3"),
        ("\ufeffa: 1\nb: 2\n", "\ufeffa: 2\nb: 2\n"),
        (None, "a: 1\n"),
        ("a: 1\n" + "b: 2\n" * 9 + "c: 3\n", "b: 2\n" * 9 + "c: 4\nd: 5\n"),
    ],
)
def test_diff_applies(name, old, new):
    assert applied(EditedFile(name, old, new)).has_context


@pytest.mark.parametrize(
    "lines",
    [
        "password: swordfish",
        "apiKey: swordfish",
        "login: swordfish",
        "# token=swordfish",
        "url: https://user:swordfish@example.com",
        "env:\n- name: A\n  value: swordfishes",
        "tokens:\n  one: swordfishes",
        "session: swordfishZ81kQ0x7Lm2",
        "data:\n  LOGIN: swordfishes",
        "kind: Secret\na: swordfishes",
    ],
)
@pytest.mark.parametrize("new", ["cpu: 2\n", "cpu: 1\nmemory: 1Gi\n"], ids=["replaced", "added"])
def test_secret_is_never_context(lines, new):
    separator = "\n---\n" if "kind: Secret" in lines else "\n"
    patch = applied(EditedFile("values.yaml", f"{lines}{separator}cpu: 1\n", f"{lines}{separator}{new}"))

    assert "swordfish" not in patch.diff


@pytest.mark.parametrize(
    ("line", "is_shown"),
    [
        ("limits:", True),
        ("replicas: 3", True),
        ('- memory: "512Mi"', True),
        ("maxSurge: 25%", True),
        ("apiVersion: kustomize.config.k8s.io/v1beta1", True),
        ("app: web", True),
        ("pw: velvet-otter-2291", False),
        ("pin: 4711", False),
        ("# velvet otter", False),
        ("replicas: 3 # velvet", False),
        ("- velvet", False),
        ("a: {b: velvet}", False),
        ("apiVersion: velvet-otter", False),
        ("userName: velvet", False),
        ("password: 3", False),
    ],
)
def test_context_ends_at_the_first_line_that_is_not_known_to_be_safe(line, is_shown):
    objects = [deployment(), helm_release(values={"userName": "velvet"})]
    old = f"first:\n{line}\ncpu: 1\n{line}\nlast:\n"

    patch = file_patch(
        [EditedFile("values.yaml", old, old.replace("cpu: 1", "cpu: 2"))], SecretLines(objects, public_texts(objects))
    )

    context = [each[1:] for each in patch.diff.splitlines() if each.startswith(" ")]
    assert (context, patch.has_context) == (["first:", line, line, "last:"] if is_shown else [], is_shown)


@pytest.mark.parametrize("seed", range(40))
def test_flag_is_named_exactly_if_git_needs_it(seed):
    generator = random.Random(seed)
    old = [generator.choice([f"a{index}: 1\n", f"# velvet {index}\n"]) for index in range(generator.randint(1, 9))]
    new = list(old)
    for number in range(generator.randint(1, 3)):
        index = generator.randint(0, len(new))
        is_removable = index < len(new) and new[index].startswith("a")
        new[index : index + (is_removable and generator.randint(0, 1))] = [f"b{number}: 2\n"]
    file = EditedFile("values.yaml", "".join(old), "".join(new))

    patch = applied(file)

    assert "velvet" not in patch.diff
    if not patch.has_context:
        write_checkout("head", {file.name: file.old_text})
        with contextlib.suppress(subprocess.CalledProcessError):
            git("apply", stdin=patch.diff.encode())
        assert Path("head", file.name).read_text() != file.new_text


def test_changed_line_with_a_secret_leaves_no_diff():
    file = EditedFile("values.yaml", "db: {cpu: 1, password: hunter}\n", "db: {cpu: 2, password: hunter}\n")

    assert file_patch([file], SECRETS).diff == ""


def shown(file, secrets=SECRETS):
    edits = shown_edits(NamedObject(kind="Deployment", name="web"), file, secrets)
    return [line for edit in edits for line in (*edit.removed, *edit.added)]


@pytest.mark.parametrize(
    "comment", ["  # velvet-otter", " # password: velvet", " # it's velvet's", " {{/* velvet */}}", "\t# velvet"]
)
@pytest.mark.parametrize("line", ["cpu: 100m", 'cpu: "100m"'])
def test_comment_of_a_changed_line_is_only_in_a_private_diff(line, comment):
    old = f"{line}{comment}\n"
    file = EditedFile("values.yaml", old, old.replace("100m", "200m"))

    assert applied(file).is_private
    assert shown(file) == [line, line.replace("100m", "200m")]


@pytest.mark.parametrize(
    ("line", "has_diff"),
    [
        ("a: {requests: {cpu: 100m, memory: 1Gi}}", True),
        ('{"requests":{"cpu":"100m"},"replicas":2,"enabled":true}', True),
        ('cpu: {{ .Values.cpu | default "100m" }}', True),
        ("cpu: ${CPU:=100m}", True),
        ("cpu: &small 100m", True),
        ("- {op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 100m}", True),
        ("a: {cpu: 100m, pw: velvet-otter}", False),
        ('{"cpu":"100m","pin":4711}', False),
        ('a: {cpu: 100m, note: "a #velvet"}', False),
        ("a: [100m, dmVsdmV0==]", False),
        ('cpu: {{ pick "velvet" "100m" }}', False),
        ("flags: cpu=100m,pw=velvet", False),
    ],
)
def test_other_words_of_a_changed_line_must_be_known(line, has_diff):
    file = EditedFile("values.yaml", f"{line}\n", line.replace("100m", "200m") + "\n")

    patch = file_patch([file], SECRETS)

    assert (bool(patch.diff), patch.is_private, shown(file)[0] == line) == (has_diff, False, has_diff)


@pytest.mark.parametrize(("old", "new"), [("pw: velvet\n", ""), ("", "pw: velvet\n"), ("pw: otter\n", "pw: velvet\n")])
def test_unknown_word_that_a_take_back_removes_or_restores_is_private(old, new):
    file = EditedFile("values.yaml", f"{old}a: 1\n", f"{new}a: 1\n")
    secrets = SecretLines(restorable_texts=[new])

    assert file_patch([file], secrets).is_private
    assert set(shown(file, secrets)) == {"pw: ..."}


@pytest.mark.parametrize(("restorable", "has_diff"), [("", True), ("  code: 123\n", False)])
def test_added_line_is_safe_unless_it_is_a_copy(restorable, has_diff):
    old = "kind: Secret\nstringData:\n"

    patch = file_patch([EditedFile("a.yaml", old, f"{old}  code: 123\n")], SecretLines(restorable_texts=[restorable]))

    assert (bool(patch.diff), patch.is_private) == (has_diff, False)


def test_patch_of_a_secret_hides_only_its_own_entry():
    text = "patches:\n- patch: |\n    a: 1\n\n    b: 2\n  target:\n    kind: Secret\n- patch: |\n    a: 1\n"

    assert SECRETS.hidden_indexes(text, range(9)) == {1, 2, 3, 4, 5, 6}


def test_scheduling_settings_are_no_secrets():
    lines = "tolerations:\n- key: dedicated\n  value: batch\ntopologyKey: kubernetes.io/hostname\n"

    assert not SECRETS.hidden_indexes(lines, range(4))


@pytest.mark.parametrize(
    ("lines", "is_shown"),
    [
        ("data:\n  MEMORY: 128Mi", True),
        ('data:\n  REPLICAS: "3"', True),
        ("literals:\n- CPU=250m", True),
        ("data:\n  PIN: '4711'", False),
        ("data:\n  PASSWORD: 128Mi", False),
        ("secretGenerator:\n- literals:\n  - CODE=123", False),
        ("kind: Secret\ndata:\n  CODE: '123'", False),
    ],
)
def test_only_sizes_of_a_config_map_are_shown(lines, is_shown):
    assert (not SECRETS.hidden_indexes(lines, [lines.count("\n")])) == is_shown


def test_field_name_is_shown_although_a_secret_has_that_word():
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "stringData": {"a": "name: swordfish"}}

    hidden = SecretLines([secret, deployment()]).hidden_indexes("name: web\nlogin: name\nswordfish: admin\n", range(3))

    assert hidden == {1, 2}
