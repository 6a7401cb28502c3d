#!/usr/bin/env bash
# Prints the path of a directory with new projects of several frameworks, and creates it first if it is missing. Needs
# root, npm's registry, Debian's mirror and micromamba. The directory has:
#   projects/NAME   what the framework's own generator writes, with only the changes that any host needs
#   locks/NAME      a package.json, with the lock file that this package manager writes for it
#   npm             npm's cache, with all that these projects install, and the package managers
#   python          a Python with uv, Poetry and Pipenv
#   wheels          its packages
# Guarantees: a directory with this name is complete. A change of this file or of wheels.py gives another name.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
cache=/var/cache/photoncloud-apps
result=$cache/frameworks-$(cat "$0" "$here/wheels.py" | sha256sum | cut -c1-16)
partial=$cache/frameworks-partial
python=$partial/python/bin/python

generate() {
  npm exec --yes --cache "$partial/generators" -- "$@"
}

create_node_projects() {
  generate express-generator@4.16.1 --view=ejs --git express
  generate create-vite@9.4.2 vite --template react-ts --no-interactive
  generate create-next-app@16.4.3 next --yes --skip-install --disable-git
  # The build would fetch these fonts from Google.
  perl -0pi -e 's/import .* from "next\/font\/google";\n//; s/const geist\w+ = Geist\w*\(.*?\);\n//gs;
    s/\$\{geist\w+\.variable\} ?//g' next/app/layout.tsx

  for name in express vite next; do
    (cd "$name" && npm install --cache "$partial/npm" --ignore-scripts --omit-lockfile-registry-resolved=false)
    rm -r "$name/node_modules"
  done
  # One project stays as it is before its first `npm install`.
  rm express/package-lock.json
}

# create_lock NAME PACKAGE COMMAND…: installs a package manager into npm's cache, and lets it lock one dependency.
create_lock() {
  local name=$1 package=$2 prefix=$partial/generators/$1
  shift 2
  npm install --global --prefix "$prefix" --cache "$partial/npm" --allow-scripts="${package%@*}" "$package"
  mkdir -p "$partial/locks/$name"
  cd "$partial/locks/$name"
  echo '{ "name": "app", "dependencies": { "ms": "2.1.3" } }' >package.json
  HOME=$prefix PATH=$prefix/bin:$PATH "$@"
  rm -rf node_modules .yarn .pnp.*
}

create_locks() {
  local registry
  registry=$(npm config get registry)
  npm cache add --cache "$partial/npm" ms@2.1.3
  create_lock pnpm pnpm@latest pnpm install --registry "$registry"
  create_lock bun bun@latest bun install --registry "$registry"
  create_lock yarn @yarnpkg/cli-dist@latest env YARN_NPM_REGISTRY_SERVER="$registry" yarn install
  create_lock yarn-classic yarn@1 yarn install --registry "$registry"
  # With these addresses, it would not ask the mirror.
  sed -i '/^  resolved /d' "$partial/locks/yarn-classic/yarn.lock"
}

# Neither conda-forge nor Debian's stable release has a Pipenv for this Python.
add_pipenv() {
  local state=$partial/generators/apt mirror
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
  mkdir -p "$state/lists/partial"
  cd "$state"
  echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror forky main" >sources.list
  local apt=(apt-get -qy -c "$here/../images/apt.conf" -o "Dir::State=$state" -o "Dir::Cache=$state"
    -o "Dir::Etc::SourceList=$state/sources.list")
  "${apt[@]}" update --error-on=any
  "${apt[@]}" download pipenv
  dpkg-deb --extract pipenv_*.deb .
  cp -r usr/lib/python3/dist-packages/pipenv* "$partial/python/lib/python3.14/site-packages"
}

create_python() {
  micromamba create --yes --quiet --prefix "$partial/python" --override-channels --channel conda-forge \
    python=3.14 django=6.0.3 gunicorn whitenoise flask fastapi-core uvicorn uv poetry setuptools
  add_pipenv
  "$python" "$here/wheels.py" "$partial/wheels"
}

create_django_project() {
  mkdir django
  "$python" -m django startproject mysite django
  echo 'Django>=6.0,<6.1' >django/requirements.txt
  sed -i "s/^ALLOWED_HOSTS = .*/ALLOWED_HOSTS = ['.example.org']/" django/mysite/settings.py
}

create() {
  mkdir "$partial"/{projects,wheels}
  create_locks
  create_python
  cd "$partial/projects"
  create_node_projects
  create_django_project
  mkdir html
  echo '<!doctype html><title>Plain HTML</title><h1>Plain HTML</h1>' >html/index.html

  rm -r "$partial/generators"
  sync -f "$partial"
  mv "$partial" "$result"
}

if [[ ! -d $result ]]; then
  install -d -m 700 "$cache"
  exec 9>"$cache/frameworks.lock"
  flock 9
fi
if [[ ! -d $result ]]; then
  echo "creating the projects in $result, once" >&2
  rm -rf "$partial"
  mkdir "$partial"
  # In a condition, bash would ignore the failures of the commands.
  (create) >"$cache/frameworks.log" 2>&1 &
  if ! wait $!; then
    tail -n 5 "$cache/frameworks.log" >&2
    echo "could not create the projects: a step failed. $cache/frameworks.log has its output" >&2
    exit 1
  fi
fi
echo "$result"
