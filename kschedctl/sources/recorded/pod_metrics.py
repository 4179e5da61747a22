"""Convert between PodMetrics objects and usage samples."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec
from msgspec import Struct, field

from kschedctl.objects.meta import KubeObject, ObjectMeta, RawQuantity
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.objects.times import epoch_seconds
from kschedctl.objects.usage import (
    MAX_AMOUNT,
    MAX_TIME,
    METRICS_VERSIONS,
    NO_SAMPLES,
    ContainerMetrics,
    ContainerUsage,
    PodMetrics,
    PodUsage,
    UsageSamples,
    sample_timestamp,
)
from kschedctl.sources.parsing.typed_decoding import FieldMismatch, SchemaMismatchError, decode

POD_METRICS_TYPES: Final = frozenset((version, "PodMetrics") for version in METRICS_VERSIONS)

_Source = Mapping[str, Any] | msgspec.Raw | memoryview
_KUBECTL_START: Final = re.compile(rb'\{\s*"apiVersion": ?"metrics\.k8s\.io/v1(?:beta1)?",\s*"containers"')
_PLAIN_QUANTITY: Final = re.compile(r"([0-9]{1,18})(n|u|m|Ki|Mi|Gi|)")
_NANOS_BY_SUFFIX: Final = {"n": 1, "u": 10**3, "m": 10**6, "": 10**9}
_NANOS_BY_SUFFIX.update({"Ki": 2**10 * 10**9, "Mi": 2**20 * 10**9, "Gi": 2**30 * 10**9})
_NANOS_PER_UNIT: Final = {"cpu": 10**6, "memory": 10**9}


class _Running(KubeObject, frozen=True):
    started_at: str | None = None


class _State(KubeObject, frozen=True):
    running: _Running | None = None


class _ContainerStatus(KubeObject, frozen=True):
    name: str = ""
    state: _State = _State()


class _Status(KubeObject, frozen=True):
    container_statuses: tuple[_ContainerStatus, ...] = ()
    init_container_statuses: tuple[_ContainerStatus, ...] = ()


class _StartTimes(KubeObject, frozen=True):
    """The start times of a pod's containers. A Pod omits them, so that its replicas can share their statuses."""

    status: _Status = _Status()


_decode_metrics: Final = msgspec.json.Decoder(PodMetrics).decode
_decode_start_times: Final = msgspec.json.Decoder(_StartTimes).decode


class SampleCollector(Struct):
    """The samples read so far, and the restarts that may outdate them. Either can come first."""

    stored: UsageSamples = NO_SAMPLES
    """The samples of snapshots."""
    count: int = 0
    """The number of PodMetrics objects, including malformed ones."""
    _entries: list[tuple[str, str, PodUsage]] = field(default_factory=list)
    _restarts: dict[tuple[str, str], dict[str, float]] = field(default_factory=dict)

    def add(self, source: _Source) -> None:
        """Add a PodMetrics object.

        Raises:
            SchemaMismatchError: It is malformed.
        """
        self.count += 1
        metrics = _decoded(source)
        if not metrics.metadata.name:
            raise SchemaMismatchError([FieldMismatch(("metadata", "name"), "missing; set it to the pod's name")])
        time = epoch_seconds(metrics.timestamp)
        if time is None or time > MAX_TIME:
            message = "expected the time of the sample, such as 2026-03-01T10:00:00Z"
            raise SchemaMismatchError([FieldMismatch(("timestamp",), message)])
        containers = [
            # A running container has some memory, so 0 is an adapter's way to say that it has no value.
            ContainerUsage(entry.name, _amount(entry, index, "cpu"), _amount(entry, index, "memory") or None)
            for index, entry in enumerate(metrics.containers)
        ]
        self._entries.append((metrics.namespace, metrics.metadata.name, PodUsage(int(time), tuple(containers))))

    def note_restarts(self, pod: Pod, source: _Source) -> None:
        """Remember when the containers of a pod have started, if one of them has ended before."""
        if not any(status.last_state.terminated for status in pod.status.all_container_statuses):
            return
        try:
            times = decode(source, _StartTimes) if isinstance(source, Mapping) else _decode_start_times(source)
        except (SchemaMismatchError, msgspec.DecodeError):
            return  # The pod's own start time still applies.
        self._restarts[pod.namespace, pod.name] = {
            status.name: epoch_seconds(status.state.running.started_at) or 0
            for status in (*times.status.init_container_statuses, *times.status.container_statuses)
            if status.state.running
        }

    def samples(self) -> UsageSamples:
        """Return the latest sample of each pod, without the containers that have restarted since."""
        return self.stored + UsageSamples.from_entries(map(self._without_restarted, self._entries))

    def _without_restarted(self, entry: tuple[str, str, PodUsage]) -> tuple[str, str, PodUsage]:
        namespace, name, sample = entry
        if not (starts := self._restarts.get((namespace, name))):
            return entry
        containers = tuple(usage for usage in sample.containers if int(starts.get(usage.name, 0)) <= sample.time)
        return namespace, name, PodUsage(sample.time, containers)


def is_listed_pod_metrics(item: Any) -> bool:
    """Recognize a PodMetrics in kubectl's List without decoding it. One in another layout is recognized later."""
    if item.__class__ is msgspec.Raw:
        return _KUBECTL_START.match(item) is not None
    return isinstance(item, dict) and item.get("kind") == "PodMetrics" and item.get("apiVersion") in METRICS_VERSIONS


def _decoded(source: _Source) -> PodMetrics:
    if isinstance(source, Mapping):
        return decode(source, PodMetrics)
    try:
        return _decode_metrics(source)
    except msgspec.ValidationError:  # usually explicit nulls
        return decode(msgspec.json.decode(source), PodMetrics)


def _amount(container: ContainerMetrics, index: int, resource: str) -> int | None:
    """Return a usage in the scheduler's units, rounded up as `kubectl top` rounds cpu."""
    quantity = container.usage.get(resource)
    if quantity is None:
        return None
    nanos = _nanos(quantity)
    if nanos is None or not 0 <= nanos <= MAX_AMOUNT * _NANOS_PER_UNIT[resource]:
        message = f"expected a quantity of at least 0, such as {'250m' if resource == 'cpu' else '512Mi'}"
        raise SchemaMismatchError([FieldMismatch(("containers", index, "usage", resource), message)])
    return -(-nanos // _NANOS_PER_UNIT[resource])


def _nanos(quantity: RawQuantity) -> int | None:
    # Samples hardly repeat, so they would only flood the cache of `parse_quantity`.
    if isinstance(quantity, str) and (plain := _PLAIN_QUANTITY.fullmatch(quantity)):
        return int(plain[1]) * _NANOS_BY_SUFFIX[plain[2]]
    try:
        return parse_quantity(quantity).nano
    except QuantityError:
        return None


def as_pod_metrics(samples: UsageSamples) -> Iterator[PodMetrics]:
    """Yield the objects from which the samples can be read again."""
    for namespace, name, sample in samples.entries():
        yield PodMetrics(
            api_version=METRICS_VERSIONS[0],
            kind="PodMetrics",
            metadata=ObjectMeta(name=name, namespace=namespace),
            timestamp=sample_timestamp(sample.time),
            containers=tuple(map(_as_container_metrics, sample.containers)),
        )


def _as_container_metrics(usage: ContainerUsage) -> ContainerMetrics:
    amounts = (("cpu", usage.cpu, "m"), ("memory", usage.memory, ""))
    return ContainerMetrics(
        usage.name, {resource: f"{amount}{suffix}" for resource, amount, suffix in amounts if amount is not None}
    )
