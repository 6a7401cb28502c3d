#!/usr/bin/env bash
# Prints the path of a directory with new projects of several frameworks, and creates it first if it is missing. Needs
# root, npm's registry and micromamba. The directory has:
#   projects/NAME   what the framework's own generator writes, with only the changes that any host needs
#   npm             npm's cache, with all that these projects install
#   wheels          the packages for Python, made from those of conda-forge
# Guarantees: a directory with this name is complete. A change of this file or of wheels.py gives another name.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
cache=/var/cache/photoncloud-apps
result=$cache/frameworks-$(cat "$0" "$here/wheels.py" | sha256sum | cut -c1-16)
partial=$cache/frameworks-partial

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

create_django_project() {
  micromamba create --yes --quiet --prefix "$partial/python" --override-channels --channel conda-forge \
    python=3.14 django=6.0.3 gunicorn
  local python=$partial/python/bin/python
  "$python" "$here/wheels.py" "$partial/wheels" django asgiref sqlparse gunicorn packaging

  mkdir django
  "$python" -m django startproject mysite django
  echo 'Django>=6.0,<6.1' >django/requirements.txt
  sed -i "s/^ALLOWED_HOSTS = .*/ALLOWED_HOSTS = ['.example.org']/" django/mysite/settings.py
}

create() {
  mkdir "$partial"/{projects,wheels}
  cd "$partial/projects"
  create_node_projects
  create_django_project
  mkdir html
  echo '<!doctype html><title>Plain HTML</title><h1>Plain HTML</h1>' >html/index.html

  rm -r "$partial"/{generators,python}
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
