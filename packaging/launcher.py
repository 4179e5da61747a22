"""The archive's entry point, which hides the differences between a frozen program and an installed one."""

import os
import re
import runpy
import sys
from collections.abc import MutableMapping
from importlib import import_module

_CA_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Arch
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora, RHEL
    "/etc/ssl/ca-bundle.pem",  # SUSE
    "/etc/ssl/cert.pem",  # macOS
)
_WORKER_MODULE = "joblib.externals.loky.backend.popen_loky_posix"
_TRACKER_COMMAND = (
    r"from ((?:multiprocessing|joblib\.externals\.loky\.backend)\.resource_tracker) import main; ?main\((\d+).*\)"
)


def restore_environment(environment: MutableMapping[str, str]) -> None:
    """Undo PyInstaller's changes, so that kubectl, git and credential plugins load the system's libraries.

    This process is unaffected, because the dynamic linker has already read its search path.
    """
    if "LD_LIBRARY_PATH_ORIG" in environment:
        environment["LD_LIBRARY_PATH"] = environment.pop("LD_LIBRARY_PATH_ORIG")
    elif sys.platform == "linux":
        environment.pop("LD_LIBRARY_PATH", None)
    # Without these, a worker process sets its own search path.
    for name in [name for name in environment if name.startswith("_PYI_")]:
        del environment[name]


def main() -> None:
    """Run kschedctl, or a helper process that joblib starts as if this program were Python."""
    restore_environment(os.environ)
    # The bundled OpenSSL does not know where this system keeps its CAs.
    if ca_bundle := next(filter(os.path.isfile, _CA_BUNDLES), None):
        os.environ.setdefault("SSL_CERT_FILE", ca_bundle)

    if sys.argv[1:3] == ["-m", _WORKER_MODULE]:
        del sys.argv[1:3]
        runpy.run_module(_WORKER_MODULE, run_name="__main__", alter_sys=True)
    elif sys.argv[-2:-1] == ["-c"] and (tracker := re.fullmatch(_TRACKER_COMMAND, sys.argv[-1])):
        import_module(tracker[1]).main(int(tracker[2]))
    else:
        import_module("kschedctl.commands.main").run()


if __name__ == "__main__":
    main()
