"""`--since`: ask a failed question again with changes undone. Only a failure imports this package."""
