"""Instance types: the machines that an autoscaler or a capacity plan can add."""
