"""People: profiles, devices and sign-outs, admissions of couriers, tariffs of clients, and erasure."""
