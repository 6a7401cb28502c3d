// Finds values that the schema accepts but with which no instance could start. They are refused in new input only:
// a stored record with such values stays valid, so that its running instances are not affected.
import { bytesText } from '#model/core/bytes.ts';
import { isIp } from '#model/core/address.ts';
import { abilitiesOf } from '#model/core/drivers.ts';
import { dataVolumes } from '#model/volumes/mounts.ts';
import type { Run, Service } from '#model/core/generated.ts';
import { childPath, maxPartBytes, type Problem, show } from '#model/core/problem.ts';

/** Linux limit for one argument or environment variable, without the terminating null byte. */
const maxStringLength = 131_071;
/** An instance's record contains the run spec too, and must fit in the store. */
const maxRunBytes = 1024 * 1024;
/** Docker's minimum. */
export const minMemory = 6 * 1024 * 1024;

type Refuse = (path: string, found: unknown, message: string) => void;

/** Finds the values that prevent every instance of a service from starting, or from being replaced safely. */
export function checkStartable(service: Service): Problem[] {
  const problems: Problem[] = [];
  const refuse: Refuse = (path, found, message) =>
    problems.push({ path, found: show(found), rule: 'startable', message });
  const { health, pre_stop, run } = service;
  const isHttp = (health?.type ?? service.protocol) === 'http';
  for (const [path, text] of [
    ['$.health.path', isHttp ? health?.path : undefined],
    ['$.pre_stop.path', pre_stop?.path],
  ] as const) {
    if (text !== undefined && !/^[\x21-\xff]*$/.test(text))
      refuse(path, text, `must be percent-encoded as in a URL (a space is %20); found ${show(text)}`);
  }
  const [shell] = health?.command ?? [];
  if (shell === 'CMD' || shell === 'CMD-SHELL')
    refuse(
      '$.health.command[0]',
      shell,
      `must be a program, without ${shell}; for a shell write [/bin/sh, -c, SCRIPT]`,
    );
  if (!run) return problems;
  checkTexts(run, health, refuse);
  if (abilitiesOf(run).isContainer) checkContainer(service, run, refuse);
  if (run.network === 'host') checkHostNetwork(service, run, refuse);
  return problems;
}

/** Refuses texts that no process can get: those with a null byte, and those beyond the size limits. */
function checkTexts(run: Run, health: Service['health'], refuse: Refuse): void {
  for (const [path, text] of [...textsOf('$.run', run), ...textsOf('$.health.command', health?.command)]) {
    if (text.includes('\0')) refuse(path, text, 'must not contain a null byte; remove it');
  }
  const words = [
    ...textsOf('$.run', { command: run.command, args: run.args }),
    ...textsOf('$.health.command', health?.command),
  ];
  for (const [path, text] of words) {
    const length = Buffer.byteLength(text);
    if (length > maxStringLength)
      refuse(path, text, `has ${length} bytes; the kernel allows at most ${maxStringLength}`);
  }
  const bytes = Buffer.byteLength(JSON.stringify(run));
  if (bytes > maxRunBytes)
    refuse(
      '$.run',
      run,
      `has ${bytes} bytes, most of them in ${maxPartBytes(run, '$.run')}; at most ${maxRunBytes} are allowed`,
    );
  for (const [name, value] of Object.entries(run.env ?? {})) {
    const length = Buffer.byteLength(`${name}=${value}`);
    if (length > maxStringLength)
      refuse(
        childPath('$.run.env', name),
        value,
        `has ${length} bytes with its name; the kernel allows at most ${maxStringLength}`,
      );
  }
}

/** Lists all strings in a value, with their paths. */
function textsOf(path: string, value: unknown): [path: string, text: string][] {
  if (typeof value === 'string') return [[path, value]];
  if (value === null || typeof value !== 'object') return [];
  const isList = Array.isArray(value);
  return Object.entries(value).flatMap(([name, part]) => textsOf(childPath(path, isList ? Number(name) : name), part));
}

/** Refuses the values that Docker accepts for no container. */
function checkContainer(service: Service, run: Run, refuse: Refuse): void {
  if (run.image !== undefined && !imageReference.test(run.image))
    refuse(
      '$.run.image',
      run.image,
      `must be an image reference such as registry.example:5000/team/app:1.2; found ${show(run.image)}`,
    );

  checkMountPaths(run, refuse);
  checkCapabilities(run, refuse);
  checkExtraHosts(run, refuse);
  checkUlimits(run, refuse);
  checkPrivileged(run, refuse);
  checkMemory(service, run, refuse);
  checkSysctls(run, refuse);
  checkUpdateOrder(service, run, refuse);
}

function checkMountPaths(run: Run, refuse: Refuse): void {
  for (const [at, { source, target }] of (run.volumes ?? []).entries()) {
    if (/^[^/]$/.test(source))
      refuse(`$.run.volumes[${at}].source`, source, `must have at least two characters; found ${show(source)}`);
    if (/^\/+$/.test(target)) refuse(`$.run.volumes[${at}].target`, target, 'must be a directory below the root');
  }
}

function checkCapabilities(run: Run, refuse: Refuse): void {
  for (const field of ['cap_add', 'cap_drop'] as const) {
    for (const [at, name] of (run.sandbox?.[field] ?? []).entries()) {
      if (!capabilities.has(name))
        refuse(
          `$.run.sandbox.${field}[${at}]`,
          name,
          `must be a Linux capability without the prefix CAP_; found ${show(name)}`,
        );
    }
  }
}

function checkExtraHosts(run: Run, refuse: Refuse): void {
  for (const [name, address] of Object.entries(run.extra_hosts ?? {})) {
    if (address !== 'host-gateway' && !isIp(address))
      refuse(
        childPath('$.run.extra_hosts', name),
        address,
        `must be an IP address or host-gateway; found ${show(address)}`,
      );
  }
}

function checkUlimits(run: Run, refuse: Refuse): void {
  for (const [at, { hard, soft }] of (run.ulimits ?? []).entries()) {
    if (hard !== undefined && hard !== -1 && (soft === -1 || soft > hard))
      refuse(`$.run.ulimits[${at}].soft`, soft, `must not be above hard (${hard}); found ${soft}`);
  }
}

function checkPrivileged(run: Run, refuse: Refuse): void {
  const hook = run.post_start?.findIndex(({ privileged }) => privileged) ?? -1;
  if ((run.privileged || hook >= 0) && run.sandbox?.strict)
    refuse(
      run.privileged ? '$.run.privileged' : `$.run.post_start[${hook}].privileged`,
      true,
      'gives all capabilities, and sandbox.strict drops them; leave out one of both',
    );
}

function checkMemory({ resources }: Service, run: Run, refuse: Refuse): void {
  const memory = resources?.memory_bytes;
  if (memory !== undefined && memory < minMemory)
    refuse(
      '$.resources.memory_bytes',
      memory,
      `must be at least ${bytesText(minMemory)} for a container; found ${bytesText(memory)}`,
    );

  const reserved = run.memory_reservation_bytes ?? 0;
  if (memory !== undefined && reserved > memory)
    refuse(
      '$.run.memory_reservation_bytes',
      reserved,
      `must not be above the memory limit (${bytesText(memory)}); found ${bytesText(reserved)}`,
    );
}

function checkSysctls(run: Run, refuse: Refuse): void {
  for (const [name, value] of Object.entries(run.sysctls ?? {})) {
    if (run.ipc === 'host' && !name.startsWith('net.'))
      refuse(
        childPath('$.run.sysctls', name),
        value,
        'would change the whole machine with ipc host; set it on the machine instead',
      );
  }
}

function checkUpdateOrder({ update }: Service, run: Run, refuse: Refuse): void {
  const [volume] = dataVolumes(run);
  if (update?.order === 'start-first' && volume)
    refuse(
      '$.update.order',
      update.order,
      `must not be start-first with the writable volume ${volume.source}: the old and the new instance would write to it at the same time; leave it out`,
    );
}

/** Refuses settings that can't work with the host network, where Docker changes nothing and forwards no port. */
function checkHostNetwork({ extra_ports: extra = [], ports, protocol }: Service, run: Run, refuse: Refuse): void {
  for (const field of ['internal', 'isolated'] as const)
    if (run[field])
      refuse(
        `$.run.${field}`,
        true,
        'is for a bridge, and with network host the app reaches all that the machine does; leave it out',
      );
  if (run.ipv6)
    refuse(
      '$.run.ipv6',
      true,
      "is for a bridge, and with network host the app has the machine's addresses; leave it out",
    );
  for (const [name, value] of Object.entries(run.sysctls ?? {})) {
    if (name.startsWith('net.'))
      refuse(
        childPath('$.run.sysctls', name),
        value,
        'would change the whole machine with network host; set it on the machine instead',
      );
  }
  const all = [{ path: '$.run', port: ports[protocol], fixed: run.host_port }];
  all.push(...extra.map(({ host_port: fixed, port }, at) => ({ path: `$.extra_ports[${at}]`, port, fixed })));
  for (const { fixed, path, port } of all) {
    if (fixed !== undefined && port !== undefined && fixed !== port)
      refuse(
        `${path}.host_port`,
        fixed,
        `must be ${port} or absent: with network host the app listens on the machine; found ${fixed}`,
      );
  }
}

const name = '[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*';
const label = '[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?';
const host = `(?:${label}(?:\\.${label})*|\\[[0-9a-fA-F:]+\\])(?::[0-9]+)?`;
/** The names of images that Docker accepts; also their ids. */
export const imageReference = new RegExp(
  `^(?:${host}/)?${name}(?:/${name})*(?::\\w[\\w.-]{0,127})?(?:@[A-Za-z][A-Za-z0-9]*(?:[-_+.][A-Za-z][A-Za-z0-9]*)*:[0-9a-fA-F]{32,})?$`,
);

export const capabilities: ReadonlySet<string> = new Set(
  `ALL AUDIT_CONTROL AUDIT_READ AUDIT_WRITE BLOCK_SUSPEND BPF CHECKPOINT_RESTORE CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID IPC_LOCK
  IPC_OWNER KILL LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE MKNOD NET_ADMIN NET_BIND_SERVICE NET_BROADCAST NET_RAW PERFMON SETFCAP SETGID
  SETPCAP SETUID SYSLOG SYS_ADMIN SYS_BOOT SYS_CHROOT SYS_MODULE SYS_NICE SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG
  WAKE_ALARM`.split(/\s+/),
);
