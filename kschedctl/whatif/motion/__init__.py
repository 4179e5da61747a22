"""What is under way in the input, and the cluster that results once it has finished."""
