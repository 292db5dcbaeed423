"""Ask OSRM or Valhalla for routes, watch whether they respond, and run OSRM beside a server."""
