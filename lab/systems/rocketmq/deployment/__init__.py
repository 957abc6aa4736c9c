"""A RocketMQ cluster as its owner runs it, read from the files of its brokers, its containers and its applications.

`lab audit` judges it, and `lab assess` builds it in the lab.
"""
