"""RocketMQ's remoting protocol over TCP: frames, headers, message encoding, and the client and server connections."""
