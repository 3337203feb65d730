"""The tool that shows contributors the graph of derivation."""

from peerd.derive.incremental.engine import Engine
from tests.support.graph import inputs_of, main, traced


def test_it_finds_each_kind_of_input_and_only_what_a_change_alters(capsys):
    engine = Engine()
    pods, nodes = engine.input("pods"), engine.input("nodes")
    zones = engine.derive("zones", pods, lambda ctx, _key, node: ctx.get(nodes, node))
    regions = engine.aggregate("regions", [zones], lambda _key, zone: [(zone[:2], 1)])

    def apply(*puts):
        engine.submit(puts)
        engine.work()
        engine.commit()

    apply((pods, "web", "n1"), (pods, "db", "n2"), (nodes, "n1", "eu-a"), (nodes, "n2", "eu-a"))
    assert inputs_of(engine) == {pods: [], nodes: [], zones: [pods, nodes], regions: [zones]}
    with traced(engine):
        apply((nodes, "n1", "eu-b"))
    assert capsys.readouterr().out.splitlines() == [
        "nodes (Input)",
        "    keys: 'n1'",
        "zones (Derived)",
        "    from: nodes",
        "    keys: 'web'",
        "2 of 4 collections changed",
    ]


def test_it_follows_a_failed_probe_to_the_mirrors(capsys):
    main(["peer-down"])
    touched = capsys.readouterr().out
    main([])
    assert "peerd.addon.mirrors" in touched
    assert "peerd.derive.policy" not in touched
    assert "peerd.derive.policy" in capsys.readouterr().out
