"""Chooses the mode of derivation. Apart from this file, only peerd/app and the commands import a mode."""

from peerd.addon.world import AddonWorld
from peerd.model.mesh import Settings
from peerd.standalone.world import StandaloneWorld
from peerd.world import World


def new_world(settings: Settings) -> World:
    return AddonWorld(settings) if settings.mode.has_istiod else StandaloneWorld(settings)
