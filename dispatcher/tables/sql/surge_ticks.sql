-- Fields of SurgeUpdated: 1 cells as differences, 2 demand, 3 supply, 6 multiplier.
SELECT * FROM (
    SELECT
        market_id, sequence, time,
        to_hex(sum(delta) OVER (PARTITION BY market_id, sequence ORDER BY place)::bigint) AS cell,
        demand, supply, multiplier_percent
    FROM event
    CROSS JOIN LATERAL (
        SELECT gig_protobuf.fields((gig_protobuf.fields(body))[$surge_updated]) AS fields OFFSET 0
    ) AS tick
    CROSS JOIN LATERAL unnest(
        gig_protobuf.integers(tick.fields[1]), gig_protobuf.integers(tick.fields[2]),
        gig_protobuf.integers(tick.fields[3]), gig_protobuf.integers(tick.fields[6])
    ) WITH ORDINALITY AS cells (delta, demand, supply, multiplier_percent, place)
    WHERE gig_protobuf.event_kind(body) = $surge_updated
) AS ticks
WHERE demand > 0 OR supply > 0 OR multiplier_percent <> 100
