# VERSION: this Python of conda-forge, with pip.
# shellcheck shell=bash
add_debian trixie
rm -r usr/local
micromamba create --yes --quiet --always-copy --prefix "$PWD/usr/local" --relocate-prefix /usr/local \
  --override-channels --channel conda-forge "python=$1" pip
rm -rf usr/local/{conda-meta,include,man} usr/local/share/{doc,man,terminfo}
