#!/bin/sh -e
# Dumps Redis or Valkey, as one RDB file.
. ../common.sh
. ../begin-dump.sh

begin_dump valkey-cli redis-cli
. ./login.sh
log_in
ask --rdb "$dump/dump" >&2
