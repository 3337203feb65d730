"""A cluster of the demo whose peerd is forked."""

import os

from peerd.demo.cluster import Cluster
from tests.support.rigs.forked import Forked


class Peerd(Cluster):
    """A cluster whose process starts quickly."""

    def _started(self):
        return Forked(["serve", *self.arguments()], self.log, os.environ)
