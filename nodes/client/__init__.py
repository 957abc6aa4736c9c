"""An asyncio client for RocketMQ's remoting protocol: producer, consumers and administration."""
