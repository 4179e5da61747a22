# For type checkers only. At run time, `_compat.finder` serves this path as `kschedctl.scheduler.plugins.registry`.

from kschedctl.scheduler.plugins.registry import IN_TREE as IN_TREE
