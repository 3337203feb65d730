"""With PEERD_TEST_ISTIO, run test_recorded.py or test_combinations.py with `--record`. Review the diff."""


def pytest_addoption(parser):
    parser.addoption("--record", action="store_true", help="write the real istiod's answers anew")
