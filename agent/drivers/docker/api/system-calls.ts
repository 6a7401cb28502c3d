// The seccomp profile of confined containers. Docker's own lets them open a vsock, which no network namespace or
// firewall limits.
// Guarantees: it allows no call that a current Docker refuses, and only sockets that belong to the container's network.

const words = (text: string): string[] => text.trim().split(/\s+/);

/**
 * By subject. `runc` skips a name that the architecture lacks, and answers ENOSYS to calls that are newer than all of
 * these.
 */
const usual = {
  files: `access chdir close close_range copy_file_range creat dup dup2 dup3 faccessat faccessat2 fadvise64 fallocate fchdir fcntl fdatasync
    flock fsync ftruncate getcwd getdents getdents64 ioctl link linkat lseek mkdir mkdirat mknod mknodat name_to_handle_at open openat openat2
    pipe pipe2 pread64 preadv preadv2 pwrite64 pwritev pwritev2 read readahead readlink readlinkat readv rename renameat renameat2 rmdir
    sendfile splice symlink symlinkat sync sync_file_range syncfs tee truncate unlink unlinkat vmsplice write writev`,
  attributes: `cachestat chmod chown fchmod fchmodat fchmodat2 fchown fchownat fgetxattr flistxattr fremovexattr fsetxattr fstat fstatfs
    futimesat getxattr getxattrat lchown lgetxattr listmount listxattr listxattrat llistxattr lremovexattr lsetxattr lstat newfstatat
    removexattr removexattrat setxattr setxattrat stat statfs statmount statx umask utime utimensat utimes`,
  events: `epoll_create epoll_create1 epoll_ctl epoll_pwait epoll_pwait2 epoll_wait eventfd eventfd2 fanotify_mark futex futex_requeue
    futex_wait futex_waitv futex_wake inotify_add_watch inotify_init inotify_init1 inotify_rm_watch io_cancel io_destroy io_getevents
    io_pgetevents io_setup io_submit poll ppoll pselect6 select`,
  memory: `brk madvise map_shadow_stack membarrier memfd_create memfd_secret mincore mlock mlock2 mlockall mmap mprotect mremap mseal msync
    munlock munlockall munmap pkey_alloc pkey_free pkey_mprotect remap_file_pages`,
  processes: `arch_prctl execve execveat exit exit_group fork get_robust_list get_thread_area getpgid getpgrp getpid getppid getrandom getrlimit
    getrusage getsid gettid modify_ldt pidfd_open prctl prlimit64 process_mrelease restart_syscall rseq set_robust_list set_thread_area
    set_tid_address setpgid setrlimit setsid sysinfo uname uretprobe vfork wait4 waitid`,
  scheduling: `getcpu getpriority ioprio_get ioprio_set sched_get_priority_max sched_get_priority_min sched_getaffinity sched_getattr
    sched_getparam sched_getscheduler sched_rr_get_interval sched_setaffinity sched_setattr sched_setparam sched_setscheduler sched_yield
    setpriority`,
  rights: `capget capset getegid geteuid getgid getgroups getresgid getresuid getuid landlock_add_rule landlock_create_ruleset
    landlock_restrict_self seccomp setfsgid setfsuid setgid setgroups setregid setresgid setresuid setreuid setuid`,
  signals: `kill pause pidfd_send_signal rt_sigaction rt_sigpending rt_sigprocmask rt_sigqueueinfo rt_sigreturn rt_sigsuspend rt_sigtimedwait
    rt_tgsigqueueinfo sigaltstack signalfd signalfd4 tgkill tkill`,
  time: `adjtimex alarm clock_adjtime clock_getres clock_gettime clock_nanosleep getitimer gettimeofday nanosleep setitimer time timer_create
    timer_delete timer_getoverrun timer_gettime timer_settime timerfd_create timerfd_gettime timerfd_settime times`,
  messages: `mq_getsetattr mq_notify mq_open mq_timedreceive mq_timedsend mq_unlink msgctl msgget msgrcv msgsnd semctl semget semop semtimedop
    shmat shmctl shmdt shmget`,
  sockets: `accept accept4 bind connect getpeername getsockname getsockopt listen recvfrom recvmmsg recvmsg sendmmsg sendmsg sendto setsockopt
    shutdown`,
  of32Bits: `_llseek _newselect chown32 clock_adjtime64 clock_getres_time64 clock_gettime64 clock_nanosleep_time64 fadvise64_64 fchown32 fcntl64
    fstat64 fstatat64 fstatfs64 ftruncate64 futex_time64 getegid32 geteuid32 getgid32 getgroups32 getresgid32 getresuid32 getuid32
    io_pgetevents_time64 ipc lchown32 lstat64 mmap2 mq_timedreceive_time64 mq_timedsend_time64 ppoll_time64 pselect6_time64 recv
    recvmmsg_time64 rt_sigtimedwait_time64 sched_rr_get_interval_time64 semtimedop_time64 send sendfile64 setfsgid32 setfsuid32 setgid32
    setgroups32 setregid32 setresgid32 setresuid32 setreuid32 setuid32 sigprocmask sigreturn stat64 statfs64 timer_gettime64 timer_settime64
    timerfd_gettime64 timerfd_settime64 truncate64 ugetrlimit utimensat_time64 waitpid`,
  ofArm: 'arm_fadvise64_64 arm_sync_file_range breakpoint cacheflush set_tls sync_file_range2',
};
const families = { unix: 1, inet: 2, inet6: 10, netlink: 16, packet: 17 };
const personalities = { linux: 0, linux32: 8, oldVersion: 0x2_0000, oldVersion32: 0x2_0008, query: 0xffff_ffff };
const namespaceFlags = 0x7e02_0000;
export const noSuchCall = 38;

export const allow = (names: string, condition: object = {}): object => ({
  names: words(names),
  action: 'SCMP_ACT_ALLOW',
  ...condition,
});

/**
 * Allows calls by their first argument. All 64 bits must be equal: the kernel ignores the upper half, so an exclusion
 * is no barrier.
 */
export function allowWith(names: string, firstArguments: Record<string, number>): object[] {
  return Object.values(firstArguments).map((value) => allow(names, { args: [{ index: 0, op: 'SCMP_CMP_EQ', value }] }));
}

/** Returns a seccomp profile as Docker's security option: the usual calls except `without`, and the rules `own`. */
function profileOf(own: readonly object[], without: readonly string[] = []): string {
  const allowed = words(Object.values(usual).join(' ')).filter((name) => !without.includes(name));
  return `seccomp=${JSON.stringify({
    defaultAction: 'SCMP_ACT_ERRNO',
    archMap: [
      { architecture: 'SCMP_ARCH_X86_64', subArchitectures: ['SCMP_ARCH_X86'] },
      { architecture: 'SCMP_ARCH_AARCH64', subArchitectures: ['SCMP_ARCH_ARM'] },
    ],
    syscalls: [
      // No filter can read their arguments. Without this rule, libseccomp would allow `socketcall` for every family, as
      // a form of `socket`.
      { names: ['socketcall', 'clone3'], action: 'SCMP_ACT_ERRNO', errnoRet: noSuchCall },
      allow(allowed.join(' ')),
      ...allowWith('socket socketpair', families),
      ...allowWith('personality', personalities),
      // In older kernels, a tracer can change a call after the filter has passed it.
      allow('ptrace process_vm_readv process_vm_writev', { includes: { minKernel: '4.8' } }),
      ...own,
    ],
  })}`;
}

/** An entry of `SecurityOpt`. */
export const confinedCalls = profileOf([
  allow('clone', { args: [{ index: 0, op: 'SCMP_CMP_MASKED_EQ', value: namespaceFlags, valueTwo: 0 }] }),
  allow('chroot', { includes: { caps: ['CAP_SYS_CHROOT'] } }),
  allow('kcmp pidfd_getfd process_madvise', { includes: { caps: ['CAP_SYS_PTRACE'] } }),
]);

const notSupported = 95;

/**
 * The same for a rootless Docker, which may also create containers. Its own profile takes these calls from the steps of
 * a build.
 */
export const builderCalls = profileOf(
  [
    allow(`chroot clone fsconfig fsmount fsopen mount mount_setattr move_mount open_tree pivot_root setdomainname sethostname setns umount2
      unshare`),
    // Without keyrings, `runc` continues.
    { names: ['keyctl'], action: 'SCMP_ACT_ERRNO', errnoRet: noSuchCall },
    // It would fill a disk before the agent can notice.
    { names: ['fallocate'], action: 'SCMP_ACT_ERRNO', errnoRet: notSupported },
  ],
  ['fallocate'],
);
