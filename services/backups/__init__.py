"""Back up a server's database and files into a folder, each hour or by hand, and restore them."""
