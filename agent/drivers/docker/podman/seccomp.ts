// The seccomp profile of Podman's containers. Podman's own lets each container create user namespaces, mount, and use
// the kernel's keyrings.
// Guarantees: a container without a granted capability gets the calls of `confinedCalls`; one with it, at most what
// Docker adds for it.
import { allow, allowWith, confinedCalls, noSuchCall } from '#agent/drivers/docker/api/system-calls.ts';

const notPermitted = 1;
const callsByCapability = {
  BPF: 'bpf',
  DAC_READ_SEARCH: 'open_by_handle_at',
  PERFMON: 'perf_event_open',
  SYSLOG: 'syslog',
  SYS_ADMIN: `bpf clone fanotify_init fsconfig fsmount fsopen fspick mount mount_setattr move_mount open_tree perf_event_open quotactl
    quotactl_fd setdomainname sethostname setns syslog umount umount2 unshare`,
  SYS_BOOT: 'reboot',
  SYS_MODULE: 'delete_module finit_module init_module',
  SYS_NICE: 'get_mempolicy mbind set_mempolicy set_mempolicy_home_node',
  SYS_PACCT: 'acct',
  SYS_RAWIO: 'ioperm iopl',
  SYS_TIME: 'clock_settime clock_settime64 settimeofday stime',
  SYS_TTY_CONFIG: 'vhangup',
};
const familiesOfNetAdmin = { key: 15, pppox: 24, can: 29, bluetooth: 31, alg: 38, xdp: 44 };

const onlyWith = (capability: string): object => ({ includes: { caps: [`CAP_${capability}`] } });
const confined = JSON.parse(confinedCalls.replace('seccomp=', '')) as { syscalls: { action: string }[] };

export const podmanProfile = JSON.stringify({
  ...confined,
  // Unlike runc, crun gives this answer also to calls that its libseccomp does not know. After any other, a new glibc
  // tries no older call.
  defaultErrnoRet: noSuchCall,
  syscalls: [
    // crun skips a rule with the default answer, and libseccomp would then allow it as a form of `socket`.
    { names: ['socketcall'], action: 'SCMP_ACT_ERRNO', errnoRet: notPermitted },
    ...confined.syscalls.filter(({ action }) => action === 'SCMP_ACT_ALLOW'),
    ...Object.entries(callsByCapability).map(([capability, names]) => allow(names, onlyWith(capability))),
    ...allowWith('socket', familiesOfNetAdmin).map((rule) => ({ ...rule, ...onlyWith('NET_ADMIN') })),
  ],
});
