#!/usr/bin/env bash
# Builds packages for machines without Kubernetes: a .deb for Debian and its derivatives, and a tarball for others.
set -euo pipefail

usage() {
  cat <<'EOF'
Usage: package.sh FOLDER

Writes vedette_VERSION_ARCH.deb and vedette-VERSION-linux-ARCH.tar.gz to FOLDER. VERSION is the binary's version, the time
of its commit and the commit, such as 0.3.0+20261226093000.abcdef1. To install:
  apt install ./vedette_VERSION_ARCH.deb      starts Vedette on loopback, without accounts, ready for `vedette ctl pbx connect`

Without apt the tarball runs from any folder (vedette-VERSION/usr/bin/vedette up), or as a service:
  tar -C / --strip-components 1 -xzf vedette-VERSION-linux-ARCH.tar.gz
  useradd --system vedette && systemctl daemon-reload && systemctl enable --now vedette

From the environment:
  BIN=FILE          the binary, best one of scripts/release.sh [a plain build, which takes some minutes]

Needs dpkg-deb, cargo and Python 3.11. Exit status: 0 done, 1 failed, 2 wrong usage.
EOF
}

main() {
  case ${1-} in -h | --help | help) usage && exit ;; esac
  if [[ $# != 1 ]]; then
    usage >&2
    exit 2
  fi
  command -v dpkg-deb >/dev/null || fail "dpkg-deb is missing: install dpkg"
  local into version commit arch bin glibc
  mkdir -p "$1"
  into=$(realpath "$1")
  cd "$(dirname "${BASH_SOURCE[0]}")/.."
  . scripts/package/common.sh
  arch=$(dpkg --print-architecture)
  bin=$(realpath "${BIN:-$(build)}")
  read_version "$bin"
  # The units may rely on what only this version does, such as reporting its start.
  grep -qx "version = \"$version\"" Cargo.toml ||
    fail "$bin has version $version, which these units and documents are not for: run the package.sh of that version"
  version+=$(debian_suffix)

  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  local root=$work/root own=scripts/package
  mkdir -p "$root/usr/bin"
  scripts/package/strip.sh "$bin" "$root/usr/bin/vedette"
  install -Dm644 -t "$root/usr/lib/systemd/system" "$own"/*.service
  install -Dm644 -t "$root/usr/share/vedette" "$own/vedette.toml"
  install -Dm755 -t "$root/usr/lib/vedette" "$own/write-settings"
  install -dm755 "$root/etc/vedette"
  install -Dm644 -t "$root/usr/share/doc/vedette" README.md ARCHITECTURE.md
  install -Dm644 -t "$root/usr/share/doc/vedette/docs" docs/*.md
  install -Dm644 -t "$root/usr/share/doc/vedette/docs/reference" docs/reference/*.md
  install -Dm644 -t "$root/usr/share/doc/vedette/docs/pictures" docs/pictures/*
  install -Dm644 -t "$root/usr/share/doc/vedette/docs/recipes" docs/recipes/*
  install -Dm644 crates/vedette/vedette.toml "$root/usr/share/doc/vedette/every-setting.toml"
  # The other files that the manual links to, at the linked paths.
  local file
  for file in {CONTRIBUTING,SECURITY,helm/README}.md helm/{values.yaml,ci/*.yaml,files/*} proto/vedette/v1/*.proto \
    crates/vedette/vedette.toml crates/auth-adapter/examples/{README.md,billing/*} crates/office/http-api/openapi.json \
    {cluster,crates,crates/*,crates/*/*}/DESIGN.md crates/FLOWS.md {crates/tools,scripts}/load/README.md \
    tests/{rules/list.txt,features/Cargo.toml} .cargo/deny.toml .github/workflows/release.yml; do
    install -Dm644 "$file" "$root/usr/share/doc/vedette/$file"
  done
  install_licences "$root/usr/share/doc/vedette" --binary "$bin"
  # Minimal systems delete all files in /usr/share/doc but this one.
  {
    printf 'Vedette is licensed under MIT or Apache-2.0, at your option. Both texts follow, and then the third-party notices.\n\n'
    cat "$root/usr/share/doc/vedette"/{LICENSE-MIT,LICENSE-APACHE} && echo && cat "$root/usr/share/doc/vedette/THIRD-PARTY-NOTICES"
  } | write "$root/usr/share/doc/vedette/copyright"
  if [[ $version == 0.1.0 ]]; then
    echo "skipped: completions and the manual page, which version 0.1.0 does not have"
  else
    "$bin" completions bash | write "$root/usr/share/bash-completion/completions/vedette"
    "$bin" completions zsh | write "$root/usr/share/zsh/vendor-completions/_vedette"
    "$bin" completions fish | write "$root/usr/share/fish/vendor_completions.d/vedette.fish"
    "$bin" manual | gzip -9n | write "$root/usr/share/man/man1/vedette.1.gz"
  fi
  tar -C "$root" --owner=0 --group=0 --numeric-owner --transform "s,^\./,vedette-$version/," \
    -czf "$into/vedette-$version-linux-$arch.tar.gz" ./usr ./etc

  # The oldest glibc with all symbols of the binary; a static one needs none.
  glibc=$(objdump -T "$root/usr/bin/vedette" 2>/dev/null | grep -o 'GLIBC_[0-9.]*' | sort -Vu | tail -n 1 || true)
  mkdir "$root/DEBIAN"
  install -m755 "$own"/{postinst,prerm,postrm} "$root/DEBIAN"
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

write() { # FILE
  mkdir -p "$(dirname "$1")"
  cat >"$1"
  chmod 644 "$1"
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
