# For type checkers only. At run time, `_compat.finder` serves this path as `kschedctl.operations`.
