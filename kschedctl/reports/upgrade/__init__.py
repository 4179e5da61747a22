"""The part of a `drain` report that describes a node pool upgrade."""
