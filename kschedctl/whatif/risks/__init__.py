"""What each workload would lose through the everyday disruptions of a cluster."""
