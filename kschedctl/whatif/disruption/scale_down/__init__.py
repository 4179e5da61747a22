"""What keeps a node autoscaler from removing a node."""
