"""The checks, by topic.

`registry` imports every module in this package for every command, except its `SIMULATION_TOPICS`. In the others,
import what only a simulation needs inside the function that uses it, so that `explain` starts quickly.
"""
