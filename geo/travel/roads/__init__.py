"""Travel times on the streets of an OpenStreetMap extract.

``gig travel roads`` prepares an extract: ``profiles`` reads the tags of its ways, ``building`` joins them to a
``network``, and ``files`` stores it. ``Roads`` opens the file and finds the fastest routes with ``routing``.
"""

from geo.travel.roads.files import Roads, RoadsError

__all__ = ["Roads", "RoadsError"]
