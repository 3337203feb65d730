"""`pytest tests/conformance/beside --refresh-objects` writes the expected objects again. Review the diff."""


def pytest_addoption(parser):
    parser.addoption("--refresh-objects", action="store_true", help="write the expected objects anew")
