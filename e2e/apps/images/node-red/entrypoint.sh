#!/bin/sh
# Behaves like the entrypoint of Node-RED's official image.
exec node node_modules/node-red/red.js --userDir /data "$FLOWS" "$@"
