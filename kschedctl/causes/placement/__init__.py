"""Why running pods are where they are, and the changes that may spread them."""
