# VERSION: this Gitea of conda-forge, with git, OpenSSH and s6 of Debian 13.
# shellcheck shell=bash
: "${recipe:?}" "${partial:?}"
command -v micromamba || { echo 'micromamba is missing. Install it, and add it to the PATH'; exit 1; }
micromamba create --yes --quiet --no-deps --prefix "$partial/conda" --override-channels --channel conda-forge \
  "gitea==$1"
install "$partial/conda/bin/gitea" usr/local/bin/

add_busybox trixie bash git openssh-server s6 gosu
add_user git 1000 /data/git
add_user sshd 22 /run/sshd
mkdir -p data run/sshd
install "$recipe/entrypoint" usr/bin/
install -D "$recipe/run-gitea" etc/s6/gitea/run
install -D "$recipe/run-openssh" etc/s6/openssh/run
cp "$recipe/app.ini" etc/
