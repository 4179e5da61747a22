"""Follow a workload that waits for another one to the cause of that one."""
