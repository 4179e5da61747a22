"""What a cluster records beside its workloads: Events, Leases, metrics and the state of its autoscaler."""
