"""Does a consumer group handle every message, and keep its progress?"""
