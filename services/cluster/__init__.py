"""The processes of a cluster, edges and workers, with the bus and the directory that join them."""
