"""Read what kubectl and other tools save of a cluster."""
