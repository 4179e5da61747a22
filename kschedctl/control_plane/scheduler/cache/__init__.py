"""ClusterState: columnar storage for nodes and pods, with assume, remove and undo operations."""
