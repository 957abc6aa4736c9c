"""Does the cluster serve whenever it must, for how long did it not, and did the monitoring notice?"""
