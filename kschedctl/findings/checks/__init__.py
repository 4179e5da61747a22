"""The checks, by topic.

`registry` imports every module in this package for every command. Import what only a simulation needs inside the
function that uses it, so that `explain` starts quickly.
"""
