"""Tests for finding free ports."""

from services.local.ports import free_port


def test_ports_that_are_chosen_before_their_servers_start_are_all_different():
    # Among 900 independent choices from 22,000 ports, about 18 would repeat.
    ports = [free_port() for _ in range(900)]

    assert len(set(ports)) == len(ports)
