"""List the settings that may have broken a workload, each with the edit that undoes it."""
