"""Keep the interpreter from mapping and unmapping memory for the calls of a hot loop.

CPython stores frames in chunks of 16 KiB, and unmaps a chunk as soon as its first frame returns. Below pytest, a
simulation is deep enough to cross the end of a chunk all the time, and each crossing costs two system calls and a page
fault. A frame that is too large for a chunk gets one whose size is the next power of two, and its callees use the
rest.
"""

_FRAME_WORDS = 2**15
"""With the frame's header, this is just over half of a chunk of 512 KiB."""


def reserve_frame_stack(function):
    """Let all that `function` calls share one large chunk."""
    function.__code__ = function.__code__.replace(co_stacksize=_FRAME_WORDS)
