"""Drills: shipped plans that each answer one question about the availability of RocketMQ (docs/drills.md)."""
