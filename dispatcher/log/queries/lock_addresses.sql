-- Let one transaction at a time change the index of addresses. Searches go on. A silent process loses the lock.
SET LOCAL idle_in_transaction_session_timeout = '300s';
SET LOCAL tcp_keepalives_idle = 30;
SET LOCAL statement_timeout = 0;
LOCK TABLE address_index IN EXCLUSIVE MODE;
