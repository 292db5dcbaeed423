"""Clients and couriers who use a server over gRPC: the demo city, `gig load` and background traffic."""
