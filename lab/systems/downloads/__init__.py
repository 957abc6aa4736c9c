"""The cache of servers and client libraries, and the programs that a user gives in their place."""
