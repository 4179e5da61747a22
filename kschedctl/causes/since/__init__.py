"""What differs from an earlier state of the cluster, and the cluster with some of that undone."""
