# VERSION: the Node.js that runs the tests, with this npm.
# shellcheck shell=bash
add_debian trixie libstdc++6 libatomic1
install "$NODE" usr/local/bin/node
add_user node 1000 /home/node
install -d -o 1000 -g 1000 home/node
npm install --global --prefix usr/local --ignore-scripts --no-audit --no-fund "npm@$1"
