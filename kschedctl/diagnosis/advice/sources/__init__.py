"""The sources of untested steps, by topic. `table` lists them all, and the search knows no other."""
