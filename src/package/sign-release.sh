#!/usr/bin/env bash
# sign-release.sh DIRECTORY ADDRESS: signs what `make release` has written to the directory. It adds a signed apt
# repository with the .deb files and an install script to site/, and packs that as site.tar, for a web server at ADDRESS.
# The environment variable SIGNING_KEY has one private OpenPGP key, armored, without a passphrase.
# Guarantees: it runs no code from npm. The private key enters no argument list and no file that stays. After a failure,
# it can run again.
set -euo pipefail
umask 022

refuse() {
  echo "could not sign the release: $1" >&2
  exit 2
}

(($# == 2)) || refuse 'name its directory, and the address of its site'
template=$(<"$(dirname "$0")/install.sh")
address=${2%/}
# The script at this address brings the key, so only TLS protects a first installation.
[[ $address =~ ^https://[[:alnum:].:-]+(/[[:alnum:]._~-]+)*$ ]] || refuse "the address '$2' is no plain https:// URL"
[[ ${SIGNING_KEY:-} ]] || refuse 'SIGNING_KEY is empty. Set it to the output of: gpg --armor --export-secret-keys KEY'
cd "$1"
[[ -d site ]] && compgen -G '*.deb' >/dev/null || refuse "$1 has no unsigned release. Run: make release"

work=$(mktemp -d)
export GNUPGHOME=$work/gnupg
trap 'gpgconf --kill all; rm -rf "$work"' EXIT
mkdir -m 700 "$GNUPGHOME"
printenv SIGNING_KEY | gpg --batch --quiet --import || refuse 'SIGNING_KEY is no OpenPGP key'
unset SIGNING_KEY
[[ $(gpg --list-secret-keys --with-colons | grep -c ^sec:) == 1 ]] || refuse 'SIGNING_KEY must have exactly one private key'
public_key=$(gpg --armor --export)

sign() {
  gpg --batch --yes --pinentry-mode error --digest-algo SHA512 "$@"
}

write_repository() (
  mkdir -p site/apt/pool
  cp ./*.deb site/apt/pool
  cd site/apt
  for arch in amd64 arm64; do
    mkdir -p dists/stable/main/binary-$arch
    apt-ftparchive --arch $arch packages pool >dists/stable/main/binary-$arch/Packages
  done

  rm -f dists/stable/InRelease
  fields=(Origin=PhotonCloud Label=PhotonCloud Suite=stable Codename=stable Components=main 'Architectures=amd64 arm64')
  apt-ftparchive "${fields[@]/#/-oAPT::FTPArchive::Release::}" release dists/stable >"$work/Release"
  sign --clearsign --output dists/stable/InRelease "$work/Release"
)

write_repository
script=${template//@ADDRESS@/"$address"}
echo "${script//@KEY@/"$public_key"}" >site/install.sh
echo "$public_key" | tee photoncloud.asc >site/photoncloud.asc
tar --create --file site.tar --owner=0 --group=0 --sort=name --directory site .

sha256sum photoncloud[-_]* site.tar >SHA256SUMS
sign --armor --detach-sign --output SHA256SUMS.asc SHA256SUMS
rm -r site
echo "signed the release. Serve the files of $1/site.tar at $address/"
