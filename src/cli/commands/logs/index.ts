// logs SUBJECT… [-f]: prints the output of instances, which their agents send.
// Guarantees: with -f, no line is lost or doubled, also after lost connections, and new instances join in.
import { setMaxListeners } from 'node:events';
import { exitCodes, PhotonError } from '#model/errors.ts';
import { keyOf, prefixOf } from '#model/keys.ts';
import type { LogSubject } from '#plan/logs/subjects.ts';
import { openMirror } from '#store/mirror.ts';
import { reportStaleStore } from '#cli/apply/wait.ts';
import { silentLog } from '#platform/silent-log.ts';
import type { Context } from '#cli/context.ts';
import { findKind, parseIds } from '#ops/records/kinds.ts';
import { checkExists, readOne } from '#ops/records/read.ts';
import { Agents } from '#cli/agents.ts';
import { LogReader, type LogsOptions } from './reader.ts';

export async function logs(context: Context, args: readonly string[], options: LogsOptions): Promise<number> {
  const { clock, clusterId, random, signal, store } = context;
  const subjects = await Promise.all(args.map((text) => subjectOf(context, text)));
  // Reads once first: an unreachable store fails at once.
  await checkExists(context);
  const prefixes = [...new Set(subjects.map((subject) => prefixFor(clusterId, subject)))];
  const all = prefixOf(clusterId, 'instance');
  const mirror = openMirror(store, prefixes.includes(all) ? prefixes.filter((one) => one === all || !one.startsWith(all)) : prefixes, {
    clock,
    random,
    log: silentLog,
  });
  const stop = new AbortController();
  setMaxListeners(0, stop.signal);
  signal.addEventListener('abort', () => stop.abort(), { once: true });
  const stale = reportStaleStore(context, mirror);
  let agents: Agents | undefined;
  try {
    const stopped = new Promise<false>((resolve) => stop.signal.addEventListener('abort', () => resolve(false), { once: true }));
    if (!(await Promise.race([mirror.ready.then(() => true), stopped]))) return exitCodes.done;
    agents = await Agents.open(context);
    return await new LogReader({ context, agents, mirror, options, subjects, signal: stop.signal }).run();
  } finally {
    stop.abort();
    stale.cancel();
    mirror.close();
    await agents?.close();
  }
}

/** Parses `web`, `service/web`, `web/web-0-k3f9x2`, `instance/web-0-k3f9x2` and `job-run/backup/nightly`. */
async function subjectOf(context: Context, text: string): Promise<LogSubject> {
  const [first = '', ...rest] = text.split('/');
  const kind = rest.length === 0 ? undefined : findKind(first);
  if (rest.length === 0) return { kind: (await readOne(context, 'service', [text])) ? 'service' : 'any', name: text };
  const name = rest.at(-1) ?? '';
  if ((kind === 'service' || kind === 'node') && rest.length === 1) return { kind, name };
  if (kind === 'instance') return { kind, name: parseIds(kind, rest.join('/')).at(-1) ?? '' };
  if (kind === undefined && rest.length === 1) return { kind: 'instance', name };
  if (kind === 'job-run' && rest.length === 2) return { kind, service: rest[0] ?? '', run: name };
  throw new PhotonError('invalid_argument', `${JSON.stringify(text)} has no output`, {
    expected: 'SERVICE, INSTANCE, job-run/JOB/RUN or node/ID',
  });
}

function prefixFor(clusterId: string, subject: LogSubject): string {
  if (subject.kind === 'node') return keyOf(clusterId, 'node', subject.name);
  if (subject.kind === 'job-run') return prefixOf(clusterId, 'instance', subject.service);
  return subject.kind === 'service' ? prefixOf(clusterId, 'instance', subject.name) : prefixOf(clusterId, 'instance');
}
