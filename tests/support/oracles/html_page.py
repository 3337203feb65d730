"""An HTML page as a tree, read by the standard library's parser."""

from html.parser import HTMLParser

_EMPTY = {"br", "hr", "input", "link", "meta"}
_INLINE = {"a", "b", "bdi", "code", "small", "span", "time"}


class Element:
    def __init__(self, name, attributes=()):
        self.name = name
        self.attributes = dict(attributes)
        self.content = []

    def __getitem__(self, attribute):
        return self.attributes.get(attribute)

    def all(self, *names):
        """Yield the descendants with one of these names, in page order. Without names, yield all of them."""
        for each in self.content:
            if isinstance(each, Element):
                if not names or each.name in names:
                    yield each
                yield from each.all(*names)

    def find(self, **attributes):
        """Return the only descendant that has these attributes."""
        wanted = {name.rstrip("_").replace("_", "-"): value for name, value in attributes.items()}
        (element,) = [each for each in self.all() if wanted.items() <= each.attributes.items()]
        return element

    @property
    def text(self):
        return " ".join("".join(self._texts()).split())

    def _texts(self):
        for each in self.content:
            if isinstance(each, Element):
                yield from each._texts()
                yield "" if each.name in _INLINE else " "
            else:
                yield each


class _Reader(HTMLParser):
    def __init__(self):
        super().__init__()
        self.open = [Element("document")]

    def handle_starttag(self, tag, attrs):
        names = [name for name, _ in attrs]
        assert len(names) == len(set(names)), f"<{tag}> has an attribute twice"
        element = Element(tag, attrs)
        self.open[-1].content.append(element)
        if tag not in _EMPTY:
            self.open.append(element)

    def handle_startendtag(self, tag, attrs):
        self.open[-1].content.append(Element(tag, attrs))

    def handle_endtag(self, tag):
        assert self.open.pop().name == tag, f"</{tag}> ends another element"

    def handle_data(self, data):
        self.open[-1].content.append(data)


def read_page(text):
    """Return the document. The HTML must close all its elements in the right order."""
    reader = _Reader()
    reader.feed(text)
    reader.close()
    assert [each.name for each in reader.open] == ["document"]
    return reader.open[0]
