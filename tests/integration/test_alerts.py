"""Each alert of the chart fires when it should, and not earlier."""

import re
from pathlib import Path

import yaml

from peerd.limits import GATEWAY_CONNECTIONS, GATEWAY_STALLED_PERCENT, GATEWAY_TUNNELS, LIMITS
from tests.support.helm import promtool, template
from tests.support.oracles.prometheus import ALERTS, board

CASES = Path(__file__).parent / "alerts.yaml"


def test_alerts_fire_and_stay_silent():
    promtool("test", "rules", str(CASES))


def test_every_alert_has_a_case_in_which_it_fires_and_one_in_which_it_does_not():
    (group,) = yaml.safe_load(ALERTS.read_text())["groups"]
    tests = [test for each in yaml.safe_load(CASES.read_text())["tests"] for test in each["alert_rule_test"]]
    for fires in (True, False):
        tried = {test["alertname"] for test in tests if bool(test["exp_alerts"]) is fires}
        assert tried == {rule["alert"] for rule in group["rules"]}


def test_alerts_name_pages_where_the_project_is_published():
    """Without `docsUrl`, the docs link of an alert is a path relative to the repository root."""
    for url, start in (("", "docs/"), ("https://example.com/peerd", "https://example.com/peerd/docs/")):
        values = {"prometheusRule": {"create": True, "docsUrl": url}}
        rendered = template("peerd", values, namespace="istio-system")
        (rule,) = (each for each in rendered if each["kind"] == "PrometheusRule")
        links = {each["annotations"]["runbook_url"] for each in rule["spec"]["groups"][0]["rules"]}
        assert f"{start}reference/checks.md#peers" in links
        assert all(link.startswith(start) for link in links)


def test_no_limit_raises_an_alert_if_work_only_waits():
    (pattern,) = re.findall(r'limit!~"(.*?)"', ALERTS.read_text())
    waiting = (limit for limit in LIMITS if re.search(r"\bwait\b|take turns", limit.effect))
    pacing = {limit.name for limit in waiting if not re.search("refused|closed", limit.effect)}
    assert pacing <= set(pattern.split("|")) <= {limit.name for limit in LIMITS}


def test_the_gateways_alerts_and_panels_divide_by_its_real_limits():
    values = {
        each.name: each.value for each in (GATEWAY_CONNECTIONS, GATEWAY_STALLED_PERCENT, GATEWAY_TUNNELS)
    }
    for text in (ALERTS.read_text(), " ".join(board(gateway=True))):
        used = {name: int(value) for value, name in re.findall(r'/ (\d+)(?: > 0)?, "limit", "(\w+)"', text)}
        assert used == values
