"""`capacity`: how many more pods fit, and how full each pool is."""
