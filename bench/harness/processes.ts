// Processor time and memory of processes, read from /proc.
import { readFileSync } from 'node:fs';

/** Unit of times in /proc/PID/stat (USER_HZ), independent of the kernel's timer. */
const ticksInSecond = 100;

/** The process and all its running descendants. */
export function familyOf(pid: number): number[] {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').trim();
  return [pid, ...(children === '' ? [] : children.split(' ')).flatMap((child) => familyOf(Number(child)))];
}

/** Processor time in ms of a process and its ended children, with a resolution of 10 ms. */
export function spentMs(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'latin1');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
  return (ticks * 1000) / ticksInSecond;
}

/** Resident memory of a process in MiB. */
export function residentMiB(pid: number): number {
  const line = /^VmRSS:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'));
  if (!line?.[1]) throw new Error(`/proc/${pid}/status has no VmRSS`);
  return Number(line[1]) / 1024;
}

/** The proportional set size of a process in MB: each shared page counts with the share of this process. */
export function proportionalMB(pid: number): number {
  const line = /^Pss:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8'));
  if (!line?.[1]) throw new Error(`/proc/${pid}/smaps_rollup has no Pss`);
  return (Number(line[1]) * 1024) / 1e6;
}
