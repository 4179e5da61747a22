# PyInstaller's description of the archive. packaging/build-archive runs it.
import runpy
import sys
from importlib.util import find_spec
from pathlib import Path

from PyInstaller.utils.hooks import collect_data_files, copy_metadata

# Development tools and user interfaces. readline is also under the GPL.
EXCLUDED = """
    _curses _curses_panel _distutils_hack _sqlite3 _tkinter antigravity curses ensurepip idlelib pip
    pydoc_data readline setuptools sqlite3 this tkinter turtle turtledemo venv
""".split()


def modules_in(package):
    """List a package's modules without importing them."""
    root = Path(find_spec(package).submodule_search_locations[0])
    paths = (path.relative_to(root).with_suffix("") for path in sorted(root.rglob("*.py")))
    return [".".join((package, *path.parts)).removesuffix(".__init__") for path in paths]


# A scheduler plugin may import any of these.
standard_library = [name for name in sorted(sys.stdlib_module_names) if name not in EXCLUDED and find_spec(name)]
analysis = Analysis(
    ["launcher.py"],
    # kschedctl imports its commands and writers by name.
    hiddenimports=[*modules_in("kschedctl"), *standard_library],
    datas=[*collect_data_files("kschedctl"), *copy_metadata("mcp")],
    excludes=EXCLUDED,
    # The supported versions are found by listing this package's source files.
    module_collection_mode={"kschedctl.control_plane.scheduler.framework.versions": "pyz+py"},
)
executable = EXE(PYZ(analysis.pure), analysis.scripts, name="kschedctl", exclude_binaries=True)
bundle = COLLECT(executable, analysis.binaries, analysis.datas, name="kschedctl")

entries = (*analysis.pure, *analysis.binaries, *analysis.scripts[:-1])  # the last script is the launcher
sources = [Path(source) for _, source, kind in entries if kind != "SYMLINK" and source != "-"]
license_texts = runpy.run_path(f"{SPECPATH}/licenses.py")["license_texts"]
Path(bundle.name, "THIRD_PARTY_LICENSES").write_text(license_texts(sources), encoding="utf-8")
