"""The record of an outdated link in a Gateway's status (decision D46)."""

from peerd.model.federation import DataPlaneAddress, GatewayRecord
from peerd.model.gateway_record import read_record, write_record


def at(value, port=15008):
    return (DataPlaneAddress("IPAddress", value, port, 15012),)


def test_a_record_fits_into_the_status_and_comes_back():
    """An API server accepts at most sixteen addresses in the status, each of up to 253 characters."""
    places = tuple((f"203.0.113.{number}", 15008) for number in range(20))
    current = (
        *at("fd00::7", 31508),
        DataPlaneAddress("Hostname", "gw.example.org", 15008),
        *at("192.0.2.1"),
    )
    record = GatewayRecord(current, places[:3])
    entries = write_record(record, 1)
    assert read_record(entries) == record
    assert entries[0] == ("peering.peerd.io/current", "[fd00::7]:31508,15012")
    many = GatewayRecord(tuple(each for host, _ in places for each in at(host)), places)
    assert [len(write_record(many, others)) for others in (1, 15, 16, 20)] == [15, 1, 0, 0]
    assert read_record(write_record(many, 2)) == GatewayRecord(many.current[:7], places[:7])
    long = GatewayRecord((DataPlaneAddress("Hostname", "a" * 250, 15008),))
    assert write_record(long, 1) == ()


def test_invalid_parts_of_a_record_are_ignored():
    values = ("", "x", ":", "h:", "h:0x1", "h:99999,1", "h:1", "h:1,x", "h:1,99999", "h:²,1", "ok:1,2")
    record = read_record(("peering.peerd.io/current", value) for value in values)
    assert record == GatewayRecord((DataPlaneAddress("Hostname", "ok", 1, 2),))
    assert read_record([("NamedAddress", "h:1,2")]) == GatewayRecord()
