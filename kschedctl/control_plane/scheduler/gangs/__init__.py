"""Gang scheduling: the queue, placements, scheduling cycle and preemption for pod groups."""
