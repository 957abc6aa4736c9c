"""What a cluster guarantees if its nodes or its groups have different settings, and so different claims."""

from collections.abc import Sequence

from msgspec.structs import replace

from checkers.declarations.claims import Claims, Cleanup


def weakest_claims(claims: Sequence[Claims]) -> Claims:
    """Return what holds whichever of these claims apply. Where they disagree about advice, that of the weakest counts.

    One node may wait for fewer copies and another for no disk, so the result may be weaker than each of them.
    """
    weakest, *others = ordered = sorted(claims, key=lambda one: (one.strength, -one.replicas))
    if not others:
        return weakest
    cleanups = [one.cleanup for one in claims if one.cleanup is not None]
    disk_shares = [one.disk_share for one in cleanups if one.disk_share is not None]
    return replace(
        weakest,
        abilities=replace(weakest.abilities, reads_committed=all(one.abilities.reads_committed for one in claims)),
        replicas=max(one.replicas for one in claims),
        copies=min(one.copies for one in claims),
        all_in_sync=all(one.all_in_sync for one in claims),
        written=all(one.written for one in claims),
        synced=all(one.synced for one in claims),
        leader_synced=all(one.leader_synced for one in claims),
        successor="any" if any(one.successor == "any" for one in claims) else weakest.successor,
        election_s=max(one.election_s for one in claims),
        recovery_s=max(one.recovery_s for one in claims),
        lag_s=max(one.lag_s for one in claims),
        route_expiry_s=max(one.route_expiry_s for one in claims),
        limits=[*dict.fromkeys(limit for one in ordered for limit in one.limits)],
        cleanup=Cleanup(min(one.age_s for one in cleanups), min(disk_shares, default=None)) if cleanups else None,
        to_copy=next((one.to_copy for one in ordered if one.to_copy is not None), None),
        to_copy_after_promotion=next(
            (one.to_copy_after_promotion for one in ordered if one.to_copy_after_promotion is not None), None
        ),
        to_sync=next((one.to_sync for one in ordered if one.to_sync), weakest.to_sync),
        to_write=next((one.to_write for one in ordered if one.to_write), weakest.to_write),
    )
