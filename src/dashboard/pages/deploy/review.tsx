// What the controller makes of the files, while the person edits them.
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { useEffect, useState } from 'react';
import { call } from '#dashboard/api/client.ts';
import type { InputOf, ProgressOf } from '#dashboard/api/types.ts';
import { Changes } from '#dashboard/ui/changes.tsx';
import { Failure, Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { Paragraph, printable, Status, wordsOf } from '#dashboard/ui/text.tsx';
import { directory } from './files.ts';

export type StackEvent = ProgressOf<'deployStack'>;

const pauseMs = 600;
const tones = { refused: 'bad', ignored: 'warn', warning: 'warn', note: 'idle' } as const;

/** The findings, warnings and notes among the events; refusals first. */
export function Findings({ events }: { events: readonly StackEvent[] }) {
  const rows = events.flatMap((event): { kind: keyof typeof tones; text: string; key?: string; place?: string }[] => {
    if (event.type === 'warning' || event.type === 'note') return [{ kind: event.type, text: event.message }];
    if (event.type !== 'finding') return [];
    return [{ kind: event.effect, text: event.why, key: event.what, place: `${event.file.replace(`${directory}/`, '')}:${event.line}` }];
  });
  if (rows.length === 0) return null;
  const order = Object.keys(tones);
  return (
    <ul className="card list" aria-label="Findings">
      {rows
        .sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind))
        .map(({ kind, text, key = '', place }, at) => (
          <li key={at}>
            <div className="row">
              <Status tone={tones[kind]}>{wordsOf(kind)}</Status>
              <code className="grow">{printable(key)}</code>
              <small className="muted">{place}</small>
            </div>
            <Paragraph className="muted" text={printable(text)} />
          </li>
        ))}
    </ul>
  );
}

/** `input` must keep its identity while it does not change. */
export function Review({ input }: { input: InputOf<'diffStack'> }) {
  const [settled, setSettled] = useState(input);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(input), pauseMs);
    return () => clearTimeout(timer);
  }, [input]);
  const check = useQuery({
    queryKey: ['review', settled],
    // The findings explain a refusal, so it is a part of the answer.
    async queryFn({ signal }) {
      const events: StackEvent[] = [];
      const outcome = await call('diffStack', settled, { signal, onProgress: (event) => events.push(event) }).catch(
        (error: Error) => error,
      );
      return { events, outcome };
    },
    meta: { watch: [] },
    refetchInterval: false,
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  return (
    <Loaded query={check}>
      {({ events, outcome }) => (
        <div className="column" aria-busy={check.isPlaceholderData || settled !== input}>
          {outcome instanceof Error ? (
            <Failure error={outcome} />
          ) : (
            <>
              <Changes changes={outcome.changes.map(({ action, id, kind }) => ({ action, subject: `${kind}/${id}` }))} />
              {outcome.host_access.map(({ id, service, access }) => (
                <Notice key={id} tone="warn" title={`${service} needs a grant of host access`}>
                  <code>{printable(access.join(', '))}</code>
                </Notice>
              ))}
            </>
          )}
          <Findings events={events} />
        </div>
      )}
    </Loaded>
  );
}
