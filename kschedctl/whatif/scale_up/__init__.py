"""What node autoscalers do for a simulation or a single pod, and which limits would have to be raised."""
