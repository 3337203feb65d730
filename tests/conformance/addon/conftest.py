"""`pytest tests/conformance/addon/test_recorded.py --record` needs PEERD_TEST_ISTIO. Review the diff."""


def pytest_addoption(parser):
    parser.addoption("--record", action="store_true", help="write the real istiod's answers anew")
