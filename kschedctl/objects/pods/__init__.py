"""What a pod's spec asks for and tolerates."""
