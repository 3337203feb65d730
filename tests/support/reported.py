"""How a test names the problem that it expects, without repeating its wording."""


class Reported:
    """Equal to each problem that has this *code*, and shows these *arguments* in its message or fix."""

    __hash__ = None

    def __init__(self, code, *arguments):
        self.code, self.arguments = code, arguments

    def __eq__(self, problem):
        text = f"{problem.message}; {problem.fix}"
        return problem.code == self.code and all(each in text for each in self.arguments)

    def __repr__(self):
        return f"{self.code}{list(self.arguments)}"
