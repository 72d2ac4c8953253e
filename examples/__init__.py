"""Without this file, an installed package named `examples` would hide this directory."""
