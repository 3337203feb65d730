"""`pytest tests/conformance/scenarios --refresh-views` writes the expected views again. Review the diff."""


def pytest_addoption(parser):
    parser.addoption(
        "--refresh-views", action="store_true", help="write the expected views of scenarios anew"
    )
