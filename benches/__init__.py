"""Without this file, an installed package named `benches` would hide this directory."""
