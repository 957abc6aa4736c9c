"""Faults and actions that hit clients instead of servers: redeployed consumers, idle producers, a lost database."""
