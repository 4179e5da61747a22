"""List one kind page by page, in the newest supported API version, recovering from expired continue tokens."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.errors import ClusterError
from kschedctl.live.connection import Response
from kschedctl.live.decoders import DECODE_ERRORS, OBJECT_DECODERS, PAGE_DECODER
from kschedctl.live.errors import Unavailable, decode_status, unexpected_response_error
from kschedctl.live.retry import RetryingReader
from kschedctl.objects.digests.field_digests import with_field_digests
from kschedctl.objects.digests.template_digest import with_digest
from kschedctl.objects.events import ROUTINE_REASONS
from kschedctl.objects.kinds import EVENTS, Kind
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.sources.applied.kept_annotations import AnnotationFilter
from kschedctl.sources.parsing.line_map import FieldPath, path_text
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode_slowly
from kschedctl.sources.recorded.cluster_autoscaler import with_autoscaler_command
from kschedctl.sources.recorded.controller_settings import with_controller_flags
from kschedctl.sources.recorded.csi_registration import with_csi_driver
from kschedctl.sources.recorded.evidence import Evidence, with_managed_fields
from kschedctl.sources.recorded.ready_times import with_ready_time
from kschedctl.sources.snapshots.snapshot import Note
from kschedctl.sources.stored_forms.reduction import reduce_object
from kschedctl.sources.validation.auxiliary_objects import decode_auxiliary, malformed_note
from kschedctl.sources.validation.quantities import QuantityCheck, quantity_message

_MAX_RESTARTS = 1
"""After this many restarts, accept an inconsistent list: another attempt would be just as slow."""

ProgressCallback = Callable[[int, int | None], None]
SourceCallback = Callable[[TopLevel, msgspec.Raw], None]


class Listing(Struct):
    """The objects of one kind that could be read."""

    objects: list[TopLevel] = field(default_factory=list)
    resource_version: str = ""
    notes: list[Note] = field(default_factory=list)
    namespace: str = ""
    """The only namespace that was read, or an empty string for all namespaces."""


class Forbidden(Exception):
    """The user may not list the kind."""


class NotServed(Exception):
    """The server offers no supported version of the kind."""


class _InterruptedList(ClusterError):
    """A list failed after its first page. The kind has objects, so the read does not go on without them."""


def list_kind(
    reader: RetryingReader,
    kind: Kind,
    chunk_size: int,
    progress: ProgressCallback,
    *,
    optional: bool = False,
    namespace: str = "",
    keep_annotations: tuple[str, ...] = (),
    on_source: SourceCallback | None = None,
) -> Listing:
    """List the objects of a kind in one namespace or all, keeping only the fields that scheduling uses.

    After each page, `progress` receives the count so far and the total, if known. A `chunk_size` of 0 disables
    paging. Requests for an `optional` kind are retried only briefly. `on_source` gets each object with its JSON.

    Raises:
        Forbidden: The user may not list the kind.
        NotServed: The server offers no supported version.
        Unavailable: Requests for this kind keep failing.
        ClusterError: The list could not be read for another reason, or failed after its first page.
    """
    annotation_filter = AnnotationFilter(keep_annotations)
    lister_type = _EventLister if kind is EVENTS else _Lister
    for api_version in kind.api_versions:
        try:
            return lister_type(
                reader, kind, api_version, chunk_size, progress, optional, namespace, annotation_filter, on_source
            ).list()
        except NotServed:
            continue
    raise NotServed


class _Lister:
    """Lists the objects of one kind in one API version."""

    def __init__(
        self,
        reader: RetryingReader,
        kind: Kind,
        api_version: str,
        chunk_size: int,
        progress: ProgressCallback,
        optional: bool,
        namespace: str,
        annotation_filter: AnnotationFilter,
        on_source: SourceCallback | None,
    ) -> None:
        self._on_source = on_source
        self._annotation_filter = annotation_filter
        self._reader = reader
        self._kind = kind
        self._api_version = api_version
        namespace_path = f"namespaces/{namespace}/" if namespace else ""
        self._path = f"/{'apis' if kind.group else 'api'}/{api_version}/{namespace_path}{kind.plural}"
        self._query = {"limit": str(chunk_size)} if chunk_size else {}
        self._on_progress = progress
        self._is_optional = optional
        self._restart_count = 0
        self._namespace = namespace
        self._listing = Listing(namespace=namespace)
        self._quantity_check = QuantityCheck()

    def list(self) -> Listing:
        continue_token = self._read_page("")
        try:
            while continue_token is not None:
                continue_token = self._read_page(continue_token)
        except _InterruptedList:
            raise
        except ClusterError as error:
            message = f"{error.message}; the list of {self._kind.plural} is incomplete"
            raise _InterruptedList(message, hint=error.hint or "try again") from None
        self._check_names()
        return self._listing

    def _check_names(self) -> None:
        """Reject unnamed and duplicate objects, which would make the snapshot unreadable."""
        seen_names = set()
        for obj in self._listing.objects:
            name = obj.full_name if self._kind.namespaced else obj.metadata.name
            if not obj.metadata.name or name in seen_names:
                problem = f"{name} twice" if obj.metadata.name else "without metadata.name"
                raise ClusterError(f"{self._reader.connection} sent a {self._kind.kind} {problem}")
            seen_names.add(name)

    def _read_page(self, continue_token: str) -> str | None:
        """Read one page and return the next continue token, or None after the last page."""
        query = {**self._query, "continue": continue_token} if continue_token else self._query
        response = self._reader.get(self._path, query, optional=self._is_optional)
        is_first_request = not (continue_token or self._restart_count)
        match response.status:
            case 200:
                return self._add_page(response)
            case 403 if is_first_request:
                raise Forbidden(decode_status(response.body).message)
            case 404 if is_first_request:
                raise NotServed
            case 410 if continue_token:
                return self._on_expired_token(decode_status(response.body).metadata.continue_)
            case 400 if continue_token and self._restart_count < _MAX_RESTARTS:
                return self._restart()
            case _:
                raise unexpected_response_error(
                    str(self._reader.connection), self._path, response.status, response.body
                )

    def _add_page(self, response: Response) -> str | None:
        try:
            page = PAGE_DECODER.decode(response.body)
        except DECODE_ERRORS:
            connection = self._reader.connection
            body = connection.masked(response.body)
            raise unexpected_response_error(str(connection), self._path, response.status, body) from None
        listing = self._listing
        self._add_items(page.items or ())
        listing.resource_version = listing.resource_version or page.metadata.resource_version
        listed_count = len(listing.objects)
        remaining_count = page.metadata.remaining_item_count
        if remaining_count is not None:
            self._on_progress(listed_count, listed_count + remaining_count)
        else:
            self._on_progress(listed_count, None if page.metadata.continue_ else listed_count)
        return page.metadata.continue_ or None

    def _add_items(self, items: Sequence[msgspec.Raw]) -> None:
        decode_item = self._decode_auxiliary_object if self._kind.auxiliary else self._decode_object
        self._listing.objects += filter(None, map(decode_item, items))

    def _on_expired_token(self, offered_token: str) -> str:
        """Handle an expired continue token (410) and return the token to use instead."""
        if self._restart_count < _MAX_RESTARTS or not offered_token:
            return self._restart()
        note_text = (
            f"the list of {self._kind.plural} took too long to be consistent: "
            f"items after the first {len(self._listing.objects)} are newer"
        )
        self._listing.notes.append(Note(code="list-inconsistent", text=note_text))
        return offered_token

    def _restart(self) -> str:
        self._restart_count += 1
        if self._restart_count > _MAX_RESTARTS + 1:
            raise _InterruptedList(
                f"{self._reader.connection}: the list of {self._kind.plural} keeps expiring before it is complete",
                hint="run kschedctl snapshot take with a larger --chunk-size, and pass its file with -c",
            )
        note_text = f"the list of {self._kind.plural} expired and was restarted"
        self._listing = Listing(notes=[Note(code="list-restarted", text=note_text)], namespace=self._namespace)
        return ""

    def _decode_error(self, path: FieldPath, reason: str) -> ClusterError:
        location = f"{path_text(path)}: " if path else ""
        return ClusterError(
            f"{self._reader.connection} sent a {self._kind.kind} that cannot be read: {location}{reason}"
        )

    def _decode_auxiliary_object(self, raw_json: msgspec.Raw) -> TopLevel | None:
        """Like `_decode_object`, but skip a malformed object with a note."""
        try:
            raw_object = msgspec.json.decode(raw_json)
        except DECODE_ERRORS as error:
            raise self._decode_error((), str(error)) from None
        try:
            obj = with_field_digests(decode_auxiliary(raw_object, self._kind), raw_object)
        except SchemaMismatchError as error:
            self._listing.notes.append(malformed_note(raw_object, self._kind, error))
            return None
        obj = with_managed_fields(obj, {"apiVersion": self._api_version, **raw_object})
        return reduce_object(
            replace(obj, api_version=self._api_version, kind=self._kind.kind), self._annotation_filter
        )

    def _decode_object(self, raw_json: msgspec.Raw) -> TopLevel:
        """Decode and reduce a list item, filling in the apiVersion and kind that lists omit."""
        try:
            obj = OBJECT_DECODERS[self._kind.type].decode(raw_json)
        except DECODE_ERRORS:  # usually explicit nulls
            try:
                obj = decode_slowly(msgspec.json.decode(raw_json), self._kind.type)
            except SchemaMismatchError as error:
                (first_mismatch, *_) = error.mismatches
                raise self._decode_error(first_mismatch.path, first_mismatch.message) from None
            except DECODE_ERRORS as error:
                raise self._decode_error((), str(error)) from None
        if self._on_source is not None:
            self._on_source(obj, raw_json)
        obj = with_controller_flags(with_csi_driver(with_field_digests(obj, raw_json), raw_json), raw_json)
        obj = with_managed_fields(with_autoscaler_command(with_digest(obj, raw_json), raw_json), raw_json)
        if isinstance(obj, Pod):
            obj = with_ready_time(obj, raw_json)
        for path, raw_quantity in self._quantity_check.find_invalid(obj):
            raise self._decode_error(path, quantity_message(path, raw_quantity))
        return reduce_object(
            replace(obj, api_version=self._api_version, kind=self._kind.kind), self._annotation_filter
        )


class _EventLister(_Lister):
    """Lists the latest Events that are not routine.

    Field selectors have no "or", and the API server reads all Events from etcd for each one. A single selector that
    excludes the routine reasons is therefore faster than one request per relevant reason.
    """

    def list(self) -> Listing:
        self._query["fieldSelector"] = ",".join(f"reason!={reason}" for reason in ROUTINE_REASONS)
        self._evidence = Evidence()
        try:
            listing = super().list()
        except _InterruptedList:
            raise
        except ClusterError as error:  # the cluster is usable without Events
            raise Unavailable(error.message) from None
        return replace(listing, objects=self._evidence.objects, notes=[])

    def _add_items(self, items: Sequence[msgspec.Raw]) -> None:
        for raw_json in items:
            self._evidence.add(self._api_version, self._kind.kind, raw_json)
