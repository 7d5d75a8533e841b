#!/usr/bin/env bash
# Unpacks the Asterisk of Debian unstable with all its libraries into a folder, for ASTERISK_ROOT of run.py. Debian 12 and 13 have no
# Asterisk package. Installs nothing, and needs no root.
set -euo pipefail

if [[ $# != 1 || $1 == -* ]]; then
  echo "Usage: unpack-asterisk.sh FOLDER    (on Debian; 270 MB. MIRROR=URL names a mirror [the one that apt uses])" >&2
  exit 2
fi
mkdir -p "$1"
root=$(realpath "$1") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# shellcheck disable=SC2016 # apt expands it
mirror=${MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)}
[[ -n $mirror ]] || { echo "unpack-asterisk.sh: apt knows no Debian mirror: run apt-get update, or set MIRROR" >&2 && exit 1; }
mkdir -p "$work"/{lists,archives}/partial "$work/empty"
touch "$work/status"
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror sid main" >"$work/sources.list"
# With an empty status apt downloads every dependency, the C library too.
cat >"$work/apt.conf" <<END
Dir::Etc { SourceList "$work/sources.list"; SourceParts "$work/empty"; };
Dir::State { Lists "$work/lists"; status "$work/status"; };
Dir::Cache "$work";
Acquire::Languages "none";
#clear APT::Update::Post-Invoke;
#clear APT::Update::Post-Invoke-Success;
END
apt-get -qq -c "$work/apt.conf" update
apt-get -qq -c "$work/apt.conf" install --download-only --no-install-recommends asterisk
for package in "$work"/archives/*.deb; do dpkg-deb --extract "$package" "$root"; done
ln -sfn en_US_f_Allison "$root/usr/share/asterisk/sounds/en"
echo "ASTERISK_ROOT=$root"
