// The shell script behind `cp`. It runs in a container or as an app's user, never in the agent: a link of an app leads
// to nothing of the machine (ADR 14). Pure.
import type { CopyRequest } from '#api/debug-protocol.ts';

/** The app's own PATH may have a directory that the app can write to. */
const setPath = 'PATH=/usr/sbin:/usr/bin:/sbin:/bin';

// The kernel would resolve an absolute link below /proc/1/root in the wrong container, so `resolve` follows links
// itself.
const script = `${setPath}; root=$1 action=$2 path=$3
fail() { printf '%s: %s\\n' "$path" "$1" >&2; exit 1; }
resolve() {
  real= rest=$1 links=0
  while [ -n "$rest" ]; do
    part=\${rest%%/*}
    case $rest in */*) rest=\${rest#*/} ;; *) rest= ;; esac
    case $part in ''|.) continue ;; ..) real=\${real%/*}; continue ;; esac
    if [ ! -L "$root$real/$part" ]; then real=$real/$part; continue; fi
    links=$((links + 1)); [ $links -le 40 ] || fail 'too many symlinks'
    rest=$(readlink "$root$real/$part")/$rest
    case $rest in /*) real= ;; esac
  done
}
case $action:/$path in
  read:*/|read:*/.|read:*/..) resolve "$path" ;;
  read:*) whole=/$path; resolve "\${whole%/*}"; real=$real/\${whole##*/} ;;
  *) resolve "$path" ;;
esac
parent=$root\${real%/*}/ name=\${real##*/}
case $action in read*)
  [ -L "$root$real" ] || [ -e "$parent$name" ] || fail 'no such file or directory'
  exec tar -cf - -C "$parent" "./$name" ;;
esac
if [ -d "$root$real/" ]; then parent=$root$real/ name=
elif [ "$action" = write_directory ]; then [ ! -e "$root$real" ] || fail 'a directory cannot replace this file'
else case $action:$path in write_archive:*|*/|*/.) fail 'no such directory' ;; esac
fi
[ -d "$parent" ] || fail 'its directory does not exist'
printf '%s\\n' "$name"
exec tar -xof - -C "$parent"`;

/**
 * Returns the command that does the copy. `root`: where it finds the app's root directory; empty if that is its own.
 */
export function copyCommand({ action, path }: CopyRequest, root: string): string[] {
  return ['/bin/sh', '-c', script, 'cp', root, action, path];
}

/** Ends with 0 if `copyCommand` can run. */
export const copyProbe = ['/bin/sh', '-c', `${setPath}; command -v tar && command -v readlink`];
