"""Laws that hold between the answers of kschedctl, and so need neither a cluster nor a recording."""
