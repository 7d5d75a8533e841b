#!/usr/bin/env bash
# Usage: strip.sh BINARY FILE. Copies the binary without its symbols. One of scripts/release.sh is copied whole: `strip` damages it.
set -euo pipefail

if readelf --sections "$1" | grep -q '\.bolt\.'; then cp "$1" "$2"; else strip -o "$2" "$1"; fi
chmod 755 "$2"
