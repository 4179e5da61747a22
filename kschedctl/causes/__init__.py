"""Why a workload is blocked, and the steps that might unblock it."""
