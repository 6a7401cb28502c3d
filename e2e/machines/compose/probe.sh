#!/bin/sh
# The program of the probe image: prints what the container sees as NAME=VALUE lines, serves the ports in TCP and UDP,
# and waits for a signal. It describes the paths in SEE, and leaves a mark in each directory of KEEP, which a later
# container prints.

# The command of a hook.
[ "$1" != sh ] || exec "$@"

# shellcheck disable=SC2086,SC2116 # It joins the words into one line.
fact() { printf '%s=%s\n' "$1" "$(echo $2)"; }
status() { sed -n "s/^$1:\s*//p" /proc/$$/status; }
first() { cat "$@" 2>/dev/null | head -n 1; }

fact hostname "$(hostname)"
fact domainname "$(cat /proc/sys/kernel/domainname)"
fact user "$(id -u):$(id -g) $(id -G)"
fact directory "$(pwd)"
fact arguments "$(printf '[%s]' "$@")"
fact init "$([ $$ = 1 ] || cat /proc/1/comm)"
fact terminal "$([ -t 0 ] && echo input; [ -t 1 ] && echo output)"
for name in CapEff CapBnd NoNewPrivs Seccomp Umask; do fact "$name" "$(status $name)"; done
fact limits "$(tail -n +2 /proc/$$/limits)"
fact oom_score_adj "$(cat /proc/$$/oom_score_adj)"
cd /sys/fs/cgroup || exit
fact memory "$(first memory.max memory/memory.limit_in_bytes)"
fact swap "$(first memory.swap.max memory/memory.memsw.limit_in_bytes)"
fact cpu "$(first cpu.max cpu/cpu.cfs_quota_us)"
fact cpus "$(status Cpus_allowed_list) $(first cpu.weight cpu/cpu.shares)"
fact reservation "$(first memory.low memory/memory.soft_limit_in_bytes)"
fact processes "$(first pids.max pids/pids.max)"
cd /
# `search .` means no search domain.
fact search "$(sed -n '/^search \.$/d; s/^search //p' /etc/resolv.conf) $(grep -o 'ndots:[1-9]' /etc/resolv.conf)"
fact hosts "$(grep ^192.0.2 /etc/hosts)"
# shellcheck disable=SC2010 # The kernel chooses these names.
fact interfaces "$(ls /sys/class/net | grep -c '^eth\|^docker')"
fact root "$(awk '$5 == "/" { print substr($6, 1, 2) }' /proc/$$/mountinfo)"
fact shm "$(df -k /dev/shm | awk 'NR == 2 { print $2 }')"
tr '\0\n' '\n ' </proc/$$/environ | sed 's/^/variable /'
# A read-only mount updates no access time, whatever its option says.
awk '$6 ~ /^ro/ { sub(/,relatime/, "", $6) } $5 !~ "^/(proc|sys|dev)(/|$)|^/$" { print "mount " $5 "=" $6 }' /proc/$$/mountinfo

for path in $SEE; do
  if [ -d "$path" ]; then content=$(ls "$path"); elif [ -f "$path" ]; then content=$(cat "$path" 2>&1); else content=; fi
  fact "path $path" "$(stat -c '%F %u:%g %a %t:%T' "$path" 2>&1) $([ -w "$path" ] && echo writable) $content"
done
for directory in $KEEP; do
  fact "kept $directory" "$(cat "$directory/mark" "$directory/signal" 2>/dev/null)"
  echo "version $VERSION on $([ "$(hostname)" = "$(cat "$directory/host" 2>/dev/null)" ] && echo the same || echo a new) host" >"$directory/mark"
  hostname >"$directory/host"
done

for port in $TCP; do nc -ll -p "$port" -e echo "tcp $port" & done
for port in $UDP; do udp-echo "$port" & done
for port in $PEER; do peer "$port"; done
for signal in TERM INT QUIT HUP USR1 WINCH; do
  # shellcheck disable=SC2064 # Each trap names its signal.
  trap "for directory in \$KEEP; do echo $signal >\$directory/signal; done; exit 0" $signal
done
echo end=
while :; do sleep 600 & wait $!; done
