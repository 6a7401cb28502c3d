// Where the time from `apply` to `ready` goes: joins what the store's watch saw with the debug lines of the agents.
import { readFileSync } from 'node:fs';
import { median, round } from './report.ts';

/** What the benchmark itself saw of one start; times in ms since 1970. */
export interface Seen {
  beganAt: number;
  writtenAt: number;
  /** By instance. */
  placed: ReadonlyMap<string, number>;
  ready: ReadonlyMap<string, number>;
}

interface Line {
  time: string;
  msg: string;
  node?: string;
  kind?: string;
  key?: string;
  keys?: string[];
  instance?: string;
  duration_ms?: number;
}

const phases = [
  'apply written',
  'placed',
  'agent saw it',
  'network',
  'image',
  'certificate',
  'firewall',
  'create begins',
  'created',
  'started',
  'first probe',
  'probe succeeds',
  'ready in the store',
] as const;
type Phase = (typeof phases)[number];
export type Timeline = Map<Phase, number[]>;

const ofService: Readonly<Record<string, Phase>> = {
  ensure_network: 'network',
  issue_certificate: 'certificate',
  write_packet_filter: 'firewall',
};
const ofInstance: Readonly<Record<string, Phase>> = {
  ensure_image: 'image',
  create_unit: 'created',
  start_unit: 'started',
};

/** Times since `apply` of one start, by phase. `logs`: files of the agents. */
export function timelineOf(seen: Seen, logs: readonly string[]): Timeline {
  const found: Timeline = new Map(phases.map((phase) => [phase, []]));
  const note = (phase: Phase, at: number): void => void found.get(phase)?.push(at - seen.beganAt);
  note('apply written', seen.writtenAt);
  for (const at of seen.placed.values()) note('placed', at);
  for (const at of seen.ready.values()) note('ready in the store', at);
  const last = Math.max(...seen.ready.values());
  for (const line of logs.flatMap(linesOf)) {
    const at = Date.parse(line.time);
    if (at >= seen.beganAt && at <= last)
      for (const [phase, when] of phasesOf(line, at, seen.placed)) note(phase, when);
  }
  return found;
}

function linesOf(file: string): Line[] {
  return readFileSync(file, 'utf8')
    .split('\n')
    .flatMap((text) => (text.startsWith('{') ? [JSON.parse(text) as Line] : []));
}

function phasesOf(line: Line, at: number, placed: ReadonlyMap<string, number>): [Phase, number][] {
  const { msg, kind = '', key = '', keys = [], instance = '', duration_ms: durationMs = 0 } = line;
  const isOurs = (name: string): boolean => placed.has(name.slice(name.lastIndexOf('/') + 1));
  if (msg === 'records changed')
    return keys
      .filter((key) => key.includes('/assignments/') && !key.includes('/_specs/') && isOurs(key))
      .map(() => ['agent saw it', at]);
  if (msg === 'the probe succeeds' && isOurs(instance)) {
    return [
      ['first probe', at - durationMs],
      ['probe succeeds', at],
    ];
  }
  if (msg !== 'done') return [];
  const phase = ofService[kind] ?? (isOurs(key) ? ofInstance[kind] : undefined);
  if (phase === undefined) return [];
  return phase === 'created'
    ? [
        ['create begins', at - durationMs],
        [phase, at],
      ]
    : [[phase, at]];
}

/** Median and slowest of each phase, over all instances and rounds. */
export function timelineText(timeline: Timeline): string {
  const rows = [...timeline].filter(([, times]) => times.length > 0);
  const cells = rows.map(([phase, times]) => [phase, String(round(median(times))), String(Math.max(...times))]);
  const lines = [['ms since apply', 'median', 'slowest'], ...cells];
  return lines
    .map(
      ([phase = '', middle = '', slowest = '']) => `${phase.padEnd(20)}${middle.padStart(8)}${slowest.padStart(9)}\n`,
    )
    .join('');
}
