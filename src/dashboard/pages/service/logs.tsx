// The live output of a service. The agents search it, so a search also finds lines that are older than those on the page.
import { memo, useEffect, useLayoutEffect, useRef, useState } from 'react';
import { useSearchParams } from 'wouter';
import { call, statusOf } from '#dashboard/api/client.ts';
import { useRecords } from '#dashboard/api/queries.ts';
import type { InputOf, ProgressOf } from '#dashboard/api/types.ts';
import { Failure } from '#dashboard/ui/layout.tsx';
import { Command, ctl, printable } from '#dashboard/ui/text.tsx';
import type { OfService } from './service.ts';

interface Line {
  number: number;
  text: string;
  /** Absent in a message about the reading itself. */
  from?: { time: string; instance: string };
}

const mostLines = 2000;
const tail = 300;
const drawMs = 100;
/** Also lets a person finish a word of a search. */
const startMs = 250;
const retryMs = 2000;

function lineOf(event: ProgressOf<'readLogs'>): Omit<Line, 'number'> | undefined {
  if (event.type === 'line')
    return { text: printable(event.text) + (event.cut ? '…' : ''), from: { time: event.time, instance: event.instance_id } };
  if (event.type === 'dropped') return { text: `Lines of ${event.instance_id} are missing here` };
  return 'message' in event ? { text: event.message } : undefined;
}

function useLines(input: InputOf<'readLogs'>): { lines: readonly Line[]; error?: Error } {
  const [state, setState] = useState<{ lines: readonly Line[]; error?: Error }>({ lines: [] });
  useEffect(() => {
    const stop = new AbortController();
    let lines: Line[] = [];
    let [number, drawn] = [0, -1];
    const onProgress = (event: ProgressOf<'readLogs'>): void => {
      const line = lineOf(event);
      if (line && lines.push({ ...line, number: number++ }) > 2 * mostLines) lines = lines.slice(-mostLines);
    };
    const read = (): void => {
      lines = [];
      call('readLogs', input, { onProgress, signal: stop.signal }).catch((error: Error) => {
        if (stop.signal.aborted) return;
        if (statusOf(error) === 0) start = setTimeout(read, retryMs);
        else setState({ lines: lines.slice(-mostLines), error });
      });
    };
    let start = setTimeout(read, startMs);
    const draw = setInterval(() => {
      if (drawn !== number) setState((last) => ({ ...(drawn >= 0 && last), lines: lines.slice(-mostLines) }));
      drawn = number;
    }, drawMs);
    setState({ lines: [] });
    return () => {
      stop.abort();
      clearTimeout(start);
      clearInterval(draw);
    };
  }, [JSON.stringify(input)]);
  return state;
}

export function Logs({ service: { name } }: OfService) {
  const [parameters, setParameters] = useSearchParams();
  const [grep, instance] = [parameters.get('search') ?? '', parameters.get('instance') ?? ''];
  const previous = parameters.has('previous');
  const set = (key: string, value: string): void => {
    const entries = Object.entries({ ...Object.fromEntries(parameters), [key]: value });
    setParameters(new URLSearchParams(entries.filter(([, one]) => one !== '')), { replace: true });
  };
  const ids = useRecords('instance', name).data?.map(({ instance_id: id }) => id) ?? [];
  const subject = instance ? `instance/${instance}` : `service/${name}`;
  const { lines, error } = useLines({ subjects: [subject], tail, ...(previous ? { previous } : { follow: true }), ...(grep && { grep }) });
  const view = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  useLayoutEffect(() => {
    if (isAtEnd.current) view.current?.scrollTo(0, view.current.scrollHeight);
  }, [lines]);
  return (
    <div className="column">
      <div className="row">
        <input
          type="search"
          className="grow"
          aria-label="Search the logs"
          placeholder="Search the logs"
          value={grep}
          onChange={({ target }) => set('search', target.value)}
        />
        <select aria-label="Instance" value={instance} onChange={({ target }) => set('instance', target.value)}>
          <option value="">All instances</option>
          {[...new Set([...ids, instance])].map((id) => id && <option key={id}>{id}</option>)}
        </select>
        <label className="row">
          <input type="checkbox" checked={previous} onChange={({ target }) => set('previous', target.checked ? '1' : '')} />
          Previous instances
        </label>
      </div>
      {error && <Failure error={error} />}
      <div
        ref={view}
        className="card logs"
        role="log"
        aria-label="Logs"
        aria-live="off"
        tabIndex={0}
        onScroll={({ currentTarget: one }) => (isAtEnd.current = one.scrollHeight - one.scrollTop - one.clientHeight < 20)}
      >
        {lines.map((line) => (
          <LogLine key={line.number} line={line} service={name} search={grep} />
        ))}
        {lines.length === 0 && <p className="muted">{grep ? 'No line has this text yet.' : 'No output yet.'}</p>}
      </div>
      <Command text={ctl('logs', subject, previous ? '--previous' : '--follow', ...(grep ? ['--grep', grep] : []))} />
    </div>
  );
}

const clock = new Intl.DateTimeFormat(undefined, { timeStyle: 'medium', hourCycle: 'h23' });

const LogLine = memo(({ line: { from, text }, service, search }: { line: Line; service: string; search: string }) => {
  if (!from) return <p className="muted">{text}</p>;
  const ms = Date.parse(from.time);
  return (
    <p>
      <time className="muted" dateTime={from.time} title={from.time}>
        {Number.isNaN(ms) ? '' : clock.format(ms)}
      </time>
      <span className="muted">{from.instance.replace(`${service}-`, '')}</span>
      <span>{search ? text.split(search).flatMap((part, at) => (at === 0 ? [part] : [<mark key={at}>{search}</mark>, part])) : text}</span>
    </p>
  );
});
