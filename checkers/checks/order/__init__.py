"""Do all clients see one order of the messages, which agrees with real time?"""
