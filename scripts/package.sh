#!/usr/bin/env bash
# Builds packages for machines without Kubernetes: a .deb for Debian and its derivatives, and a tarball for others.
set -euo pipefail

usage() {
  cat <<'EOF'
Usage: package.sh FOLDER

Writes vedette_VERSION_ARCH.deb and vedette-VERSION-linux-ARCH.tar.gz to FOLDER. To install:
  apt install ./vedette_VERSION_ARCH.deb      starts Vedette on 127.0.0.1:5060, with demo accounts

Without apt the tarball runs from any folder (vedette-VERSION/usr/bin/vedette up), or as a service:
  tar -C / --strip-components 1 -xzf vedette-VERSION-linux-ARCH.tar.gz
  useradd --system vedette && systemctl daemon-reload && systemctl enable --now vedette

From the environment:
  BIN=FILE          the binary, best one of scripts/release.sh [a plain build, which takes some minutes]

Needs dpkg-deb. Exit status: 0 done, 1 failed, 2 wrong usage.
EOF
}

main() {
  case ${1-} in -h | --help | help) usage && exit ;; esac
  if [[ $# != 1 || ! -d $1 ]]; then
    usage >&2
    exit 2
  fi
  command -v dpkg-deb >/dev/null || fail "dpkg-deb is missing: install dpkg"
  local into version arch bin glibc
  into=$(realpath "$1")
  cd "$(dirname "${BASH_SOURCE[0]}")/.."
  version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
  arch=$(dpkg --print-architecture)
  bin=$(realpath "${BIN:-$(build)}")

  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  local root=$work/root own=scripts/package
  mkdir -p "$root/usr/bin"
  scripts/package/strip.sh "$bin" "$root/usr/bin/vedette"
  install -Dm644 -t "$root/usr/lib/systemd/system" "$own"/*.service
  install -Dm644 "$own/vedette.toml" "$root/etc/vedette/vedette.toml"
  install -Dm644 -t "$root/usr/share/doc/vedette" README.md ARCHITECTURE.md
  install -Dm644 -t "$root/usr/share/doc/vedette/docs" docs/*.md
  install -Dm644 -t "$root/usr/share/doc/vedette/docs/decisions" docs/decisions/*.md
  install -Dm644 crates/vedette/vedette.toml "$root/usr/share/doc/vedette/every-setting.toml"
  printf 'Licensed under MIT or Apache-2.0, at your option.\n' >"$root/usr/share/doc/vedette/copyright"
  tar -C "$root" --owner=0 --group=0 --numeric-owner --transform "s,^\./,vedette-$version/," \
    -czf "$into/vedette-$version-linux-$arch.tar.gz" ./usr ./etc

  # The oldest glibc with all symbols of the binary; a static one needs none.
  glibc=$(objdump -T "$root/usr/bin/vedette" 2>/dev/null | grep -o 'GLIBC_[0-9.]*' | sort -Vu | tail -n 1 || true)
  mkdir "$root/DEBIAN"
  install -m755 "$own"/{postinst,prerm,postrm} "$root/DEBIAN"
  echo /etc/vedette/vedette.toml >"$root/DEBIAN/conffiles"
  cat >"$root/DEBIAN/control" <<EOF
Package: vedette
Version: $version
Architecture: $arch
Maintainer: The Vedette developers <vedette@localhost>
Depends: ${glibc:+libc6 (>= ${glibc#GLIBC_}), }passwd
Recommends: ca-certificates
Section: comm
Priority: optional
Installed-Size: $(du -sk "$root" | cut -f 1)
Description: clustered SIP presence service
 Phones publish their state and watch each other by PUBLISH, SUBSCRIBE and NOTIFY (RFC 3856, 3903, 6665).
EOF
  dpkg-deb --root-owner-group --build "$root" "$into/vedette_${version}_$arch.deb" >/dev/null
  ls -sh "$into/vedette_${version}_$arch.deb" "$into/vedette-$version-linux-$arch.tar.gz"
}

build() {
  cargo build --profile dist --locked -p vedette >&2 || exit 1
  echo "${CARGO_TARGET_DIR:-target}/dist/vedette"
}

fail() {
  echo "package.sh: $*" >&2
  exit 1
}

main "$@"
