# VERSION: this Node-RED of npm, with the Node.js that runs the tests.
# shellcheck shell=bash
: "${recipe:?}"
add_busybox trixie libstdc++6 libatomic1
install "$NODE" usr/local/bin/node
add_user node-red 1000 /usr/src/node-red
install -d -o 1000 -g 1000 data usr/src/node-red
npm install --prefix usr/src/node-red --ignore-scripts --omit=dev --no-audit --no-fund "node-red@$1"
install "$recipe/entrypoint.sh" usr/src/node-red/
