"""Read the first objects of four kinds in four threads at once, in N fresh processes, and print the exit codes."""

import multiprocessing
import sys
import threading
from functools import partial

from kschedctl.live.connection import Response
from kschedctl.live.listing import list_kind
from kschedctl.live.parallel import run_all
from kschedctl.objects.apps import Deployment, Job, StatefulSet
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.pod import Pod

TYPES = (Pod, Deployment, StatefulSet, Job)
PAGE = b'{"metadata": {}, "items": [{"metadata": {"name": "a", "ownerReferences": [{"name": "b"}]}, "spec": {}}]}'


class Reader:
    """Returns the same page to all threads at the same moment."""

    connection = "the server"

    def __init__(self) -> None:
        self._together = threading.Barrier(len(TYPES))

    def get(self, path: str, query: object = None, *, optional: bool = False) -> Response:
        self._together.wait()
        return Response(200, {}, PAGE)


def decode_in_threads() -> None:
    sys.setswitchinterval(1e-6)
    reader = Reader()
    jobs = [partial(list_kind, reader, KIND_BY_TYPE[type_], 0, lambda done, total: None) for type_ in TYPES]
    for listing in run_all(jobs, len(TYPES), lambda: None):
        assert [obj.name for obj in listing.objects] == ["a"]


if __name__ == "__main__":
    # This process has decoded nothing, so a fork is as fresh as a new interpreter, without the imports.
    for _ in range(int(sys.argv[1])):
        child = multiprocessing.get_context("fork").Process(target=decode_in_threads)
        child.start()
        child.join()
        print(child.exitcode, flush=True)
