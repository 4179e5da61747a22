"""A control plane whose objects can be saved and restored.

A latent fault rejects new pods, so the API server cannot recreate the ones that an experiment deleted. A checkpoint
is therefore a copy of the keys in etcd, which also preserves the names and UIDs that a snapshot has.
"""

import base64
import contextlib
import json
import time
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPConnection

from tests.accuracy.faults import live_cluster
from tests.support.control_plane import HOST, TIMEOUT_SECONDS, ControlPlane

FLAGS = live_cluster.FLAGS | {
    "kube-apiserver": (*live_cluster.FLAGS["kube-apiserver"], "--audit-policy-file=", "--audit-log-path="),
    "kube-controller-manager": tuple(
        f"{flag},ephemeral-volume-controller" if flag.startswith("--controllers=") else flag
        for flag in live_cluster.FLAGS["kube-controller-manager"]
    ),
}

_LAYERS = (
    ("deployments", "poddisruptionbudgets", "resourcequotas"),
    ("replicasets", "statefulsets", "daemonsets"),
    ("pods",),
)
"""Owners are deleted first and put back last, so that no controller sees a pod missing. Other resources follow."""
_LAYER_SECONDS = 0.06  # for the controllers to see one layer before the next
_EVENTS = "/registry/events/"
_SKIPPED_PREFIXES = (_EVENTS, "/registry/leases/", "/registry/masterleases/", "/registry/peerserverleases/")


@dataclass
class Checkpoint:
    values: dict[str, str]  # in base64, by key
    revisions: dict[str, str]  # at which each key last had its saved value


class RestorablePlane(ControlPlane):
    environment = (("GOGC", "400"), ("GOMAXPROCS", "1"))  # to save CPU time

    def save(self) -> Checkpoint:
        entries = self._entries().items()
        values = {key: entry["value"] for key, entry in entries}
        return Checkpoint(values, {key: entry["mod_revision"] for key, entry in entries})

    def write_back(self, checkpoint: Checkpoint) -> None:
        """Undo all changes, and delete the Events. A controller may react to a part of that, so check the result."""
        current = {key: entry["mod_revision"] for key, entry in self._entries(keys_only=True).items()}
        changed = [key for key, revision in checkpoint.revisions.items() if current.get(key) != revision]
        outdated = [key for key, revision in current.items() if checkpoint.revisions.get(key) != revision]
        # An object is deleted even if it is put back, because no cache expects an update to change a UID.
        # Each write needs its own revision. A watch that resumes within a transaction would miss the rest of it.
        for keys in _in_layers(outdated):
            for key in keys:
                self._etcd("deleterange", key=_encode(key))
            time.sleep(_LAYER_SECONDS)
        for keys in reversed(_in_layers(changed)):
            for key in keys:
                response = self._etcd("put", key=_encode(key), value=checkpoint.values[key])
                checkpoint.revisions[key] = response["header"]["revision"]
            time.sleep(_LAYER_SECONDS)
        self._etcd("deleterange", **_prefix_range(_EVENTS))  # nothing watches them

    def _entries(self, **options):
        entries = self._etcd("range", **_prefix_range("/registry/"), **options)["kvs"]
        by_key = {base64.b64decode(entry["key"]).decode(): entry for entry in entries}
        return {key: entry for key, entry in by_key.items() if not key.startswith(_SKIPPED_PREFIXES)}

    def _etcd(self, method, **body):
        with contextlib.closing(HTTPConnection(HOST, self._ports["etcd"], timeout=TIMEOUT_SECONDS)) as connection:
            connection.request("POST", f"/v3/kv/{method}", json.dumps(body).encode())
            response = connection.getresponse()
            if response.status != HTTPStatus.OK:
                raise OSError(f"etcd {method}: {response.status} {response.read().decode()}")
            return json.load(response)


def _in_layers(keys):
    layers = [[] for _ in range(len(_LAYERS) + 1)]
    for key in keys:
        resource = key.split("/")[2]
        layers[next((index for index, layer in enumerate(_LAYERS) if resource in layer), -1)].append(key)
    return [layer for layer in layers if layer]


def _encode(key):
    return base64.b64encode(key.encode()).decode()


def _prefix_range(prefix):
    return {"key": _encode(prefix), "range_end": _encode(prefix.removesuffix("/") + "0")}  # "0" follows "/"
