"""`pytest tests/conformance/beside --refresh-objects` writes the expected objects again. Review the diff."""


def pytest_addoption(parser):
    """Add the option `--refresh-objects`."""
    parser.addoption("--refresh-objects", action="store_true", help="write the expected objects anew")
