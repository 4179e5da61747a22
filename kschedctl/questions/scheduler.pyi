# For type checkers only. At run time, `_compat.finder` serves this path as `kschedctl.operations.scheduler`.

from kschedctl.operations.scheduler import WrittenScheduler as WrittenScheduler
from kschedctl.operations.scheduler import scheduler_of as scheduler_of
