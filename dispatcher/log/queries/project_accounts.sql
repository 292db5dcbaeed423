INSERT INTO account_entry (
    market_id, sequence, line, time, person_id, account, job_id, reference, month,
    work, cancellations, guarantees, tips, expenses, adjustments, refunds, cash_fares, cash_on_delivery, paid_at_once,
    total, payments, write_offs, netted, open, tax, held
)
SELECT $1, * FROM unnest(
    $2::bigint[], $3::smallint[], $4::timestamptz[], $5::text[], $6::smallint[], $7::text[], $8::text[], $9::text[],
    $10::bigint[], $11::bigint[], $12::bigint[], $13::bigint[], $14::bigint[], $15::bigint[], $16::bigint[],
    $17::bigint[], $18::bigint[], $19::bigint[], $20::bigint[], $21::bigint[], $22::bigint[], $23::bigint[],
    $24::bigint[], $25::bigint[], $26::bigint[]
)
ON CONFLICT DO NOTHING
