"""The parts of packaging/ that need no build. packaging/smoke-test checks the built image and archive."""

import hashlib
import re
import runpy
import subprocess
import sys
import tarfile
import tomllib
from pathlib import Path

import pytest
import yaml
from packaging.requirements import Requirement

from kschedctl import __version__, parallel
from kschedctl.errors import UsageError

ROOT = Path(__file__).parents[2]
PROJECT = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="depends on the dynamic linker")


def load(script, name):
    return runpy.run_path(str(ROOT / "packaging" / script))[name]


@pytest.mark.parametrize("recipe", ["Containerfile", "packaging/build-archive"])
def test_bundled_extras_are_locked(recipe):
    locks = (ROOT / "requirements.lock").read_text() + (ROOT / "packaging/extras.lock").read_text()
    pins = dict(re.findall(r"(?m)^([\w-]+)==(\S+).*\n +--hash=sha256:", locks))
    (extras,) = re.findall(r"--no-build-isolation '\S+\[(.+)\]'", (ROOT / recipe).read_text())
    assert extras == "mcp,prometheus,sweep"
    for extra in extras.split(","):
        for requirement in map(Requirement, PROJECT["optional-dependencies"][extra]):
            assert pins.get(requirement.name, "0") in requirement.specifier, "run .ci/lock"


@pytest.mark.parametrize("recipe", ["Containerfile", "packaging/build-archive"])
@pytest.mark.parametrize("name", ["LICENSE", "NOTICE"])
def test_every_distribution_has_the_legal_files(recipe, name):
    assert (ROOT / name).is_file()
    assert name in PROJECT["license-files"]
    assert re.search(rf"(?m)^(COPY|cp) .*\b{name} ", (ROOT / recipe).read_text())


def jobs_of(workflow):
    return yaml.safe_load((ROOT / ".github/workflows" / workflow).read_text())["jobs"]


def test_workflow_tests_the_oldest_and_newest_claimed_python():
    oldest, *_, newest = re.findall(r"Python :: (3\.\d+)", "\n".join(PROJECT["classifiers"]))
    assert jobs_of("tests.yml")["tests"]["strategy"]["matrix"]["python"] == [oldest, newest]


def test_release_is_published_only_after_the_full_tests():
    jobs = jobs_of("release.yml")
    assert jobs["tests"] == {"uses": "./.github/workflows/tests.yml", "with": {"full": True}}
    assert set(jobs["publish"]["needs"]) == set(jobs) - {"publish"}


def test_exporter_agrees_with_the_image():
    *_, deployment = yaml.safe_load_all((ROOT / "fixtures/check/exporter.yaml").read_text())
    pod = deployment["spec"]["template"]["spec"]
    instructions = (ROOT / "Containerfile").read_text().splitlines()
    assert "USER {runAsUser}:{runAsGroup}".format(**pod["securityContext"]) in instructions
    assert 'ENTRYPOINT ["kschedctl"]' in instructions
    assert pod["containers"][0]["args"][0] == "check"
    assert pod["containers"][0]["image"].endswith(f"/kschedctl:{__version__}")


def test_installation_page_names_this_version():
    page = (ROOT / "docs/installation.md").read_text()
    assert set(re.findall(r"kschedctl[-:](\d+\.\d+\.\d+)", page)) == {__version__}


@pytest.fixture
def archive(tmp_path):
    libraries = tmp_path / "bundle/_internal"
    (libraries / "wheel").mkdir(parents=True)
    (libraries.parent / "kschedctl").touch(0o700)
    for link, target in (("liba.so", "liba.so.1"), ("libb.so", "wheel/libb.so")):
        (libraries / target).write_text(target)
        (libraries / link).symlink_to(target)
    return load("pack.py", "pack")(libraries.parent, tmp_path)


@linux_only
def test_archive_has_every_entry_point_and_no_links(archive):
    with tarfile.open(archive) as contents:
        assert all(member.isfile() or member.isdir() for member in contents)
        assert all(contents.getmember(f"kschedctl/{name}").mode == 0o755 for name in PROJECT["scripts"])
        assert contents.extractfile("kschedctl/_internal/liba.so").read() == b"liba.so.1"
        assert "kschedctl/_internal/libb.so" not in contents.getnames()


@linux_only
def test_krew_manifest_describes_the_archive(archive):
    spec = yaml.safe_load(load("krew_manifest.py", "manifest")("https://example.com/repo", [archive]))["spec"]
    (platform,) = spec["platforms"]
    assert spec["version"] == f"v{__version__}"
    assert platform["uri"] == f"https://example.com/repo/releases/download/v{__version__}/{archive.name}"
    assert platform["sha256"] == hashlib.sha256(archive.read_bytes()).hexdigest()
    assert archive.name.endswith("-{os}-{arch}.tar.gz".format(**platform["selector"]["matchLabels"]))


@pytest.mark.parametrize(("name", "error"), [("kschedctl-0.2.0", "of one version"), ("other", "is not named")])
def test_krew_manifest_rejects_unrelated_archives(tmp_path, name, error):
    archives = [tmp_path / f"{prefix}-linux-amd64.tar.gz" for prefix in ("kschedctl-0.1.0", name)]
    for path in archives:
        path.touch()
    with pytest.raises(SystemExit, match=error):
        load("krew_manifest.py", "manifest")("https://example.com/repo", archives)


@linux_only
@pytest.mark.parametrize(
    ("saved", "restored"), [({}, {}), ({"LD_LIBRARY_PATH_ORIG": "/a"}, {"LD_LIBRARY_PATH": "/a"})]
)
def test_child_programs_get_the_original_library_path(saved, restored):
    environment = {"LD_LIBRARY_PATH": "/bundle", "_PYI_ARCHIVE_FILE": "/bundle/kschedctl", "HOME": "/", **saved}
    load("launcher.py", "restore_environment")(environment)
    assert environment == {"HOME": "/", **restored}


def test_archive_does_not_suggest_pip(monkeypatch):
    monkeypatch.setattr(sys, "frozen", True, raising=False)
    monkeypatch.setattr(parallel, "find_spec", lambda _: None)
    with pytest.raises(UsageError) as raised:
        parallel._require_libraries(parallel.Backend.RAY)
    assert raised.value.hint.startswith("The archive cannot load it.")


@pytest.mark.slow
def test_every_bundled_file_needs_a_licensed_package(tmp_path):
    license_texts = load("licenses.py", "license_texts")
    assert "Permission is hereby granted" in license_texts([Path(yaml.__file__)])
    with pytest.raises(SystemExit, match=r"no package owns .*libhost\.so"):
        license_texts([tmp_path / "libhost.so"])


@pytest.mark.slow
@pytest.mark.parametrize(("command", "exit_code"), [((sys.executable, "-m", "kschedctl"), 0), (("true",), 1)])
def test_smoke_test_passes_only_for_kschedctl(command, exit_code):
    result = subprocess.run([ROOT / "packaging/smoke-test", *command], capture_output=True, text=True, check=False)
    assert result.returncode == exit_code, result.stdout
