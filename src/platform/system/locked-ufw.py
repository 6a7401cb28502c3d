# Runs ufw with these arguments, after it has taken the lock of ufw.
# ufw reads its rule files before it takes its lock, and writes them afterwards. So of two calls at once, one rule
# stays only in the kernel, until the next reboot. This takes the lock first. It is a POSIX lock, which `flock` cannot
# take; ufw itself needs Python.
import fcntl, os, sys

lock = os.open('/run/ufw.lock', os.O_WRONLY | os.O_CREAT, 0o600)
fcntl.lockf(lock, fcntl.LOCK_EX)
os.set_inheritable(lock, True)
os.execvp('ufw', ['ufw', *sys.argv[1:]])
