#!/bin/sh -e
# Starts Redis or Valkey on empty volumes.
. ../common.sh
. ../new-server.sh
. ./login.sh

prepare_server() { :; }
run_server() { exec "$@"; }
is_ready() { log_in; }

begin_load "$@"
