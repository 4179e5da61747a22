"""The admission plugins. `registry` lists them."""
