// What the controller would make of a change, while the user edits it.
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { type ReactNode, useEffect, useState } from 'react';
import { call, RequestError } from '#dashboard/api/client.ts';
import type { InputOf, OperationName, ProgressOf } from '#dashboard/api/types.ts';
import type { WithActions } from '#model/core/advice.ts';
import { placeOf } from '#model/stacks/added-files.ts';
import { listAccess } from '#model/grants/access-names.ts';
import { Changes, type Preview, splitChanges } from './changes.tsx';
import { Empty, Failure, Loaded, Notice, Section } from './layout.tsx';
import { Paragraph, printable, Status, wordsOf } from './text.tsx';

export type StackEvent = ProgressOf<'editStack'>;
export type Finding = Extract<StackEvent, { type: 'finding' }>;

/** The dry run of an operation: another one with the same input, or itself with `dryRun`. */
const dryRuns: Partial<Record<OperationName, OperationName>> = {
  applyDocuments: 'diffDocuments',
  deployStack: 'diffStack',
  deployApp: 'diffApp',
  deployGenerated: 'diffGenerated',
  connectStack: 'diffRepository',
  undoRollout: 'diffUndo',
  changeService: 'changeService',
  deployDefaults: 'deployDefaults',
  editStack: 'editStack',
  rollbackStack: 'rollbackStack',
  setBackupSchedule: 'setBackupSchedule',
  setStackVariables: 'setStackVariables',
  setTraefikRoutes: 'setTraefikRoutes',
};

const withoutAccess =
  'The cluster may not read the repository yet, so it cannot show the services. Select Deploy to see what it needs';
const pauseMs = 600;
const tones = { refused: 'bad', ignored: 'warn', warning: 'warn', note: 'idle' } as const;
const fileNameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1);

/** Returns a text once the user has stopped changing it. */
export function useSettled(text: string): string {
  const [settled, setSettled] = useState(text);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(text), pauseMs);
    return () => clearTimeout(timer);
  }, [text]);
  return settled;
}

export type DryRun = NonNullable<ReturnType<typeof useDryRun>>;

/**
 * Runs the dry run of an operation once the user has stopped typing. Returns undefined if the operation has none, or
 * without an input. `events` and `preview` are only ever those of the current input, and `hasPassed` says that it was
 * not refused. A confirmation passes `dialog`: the dry run then pauses while the real call runs.
 */
export function useDryRun<N extends OperationName>(
  operation: N,
  input: InputOf<N> | undefined,
  dialog?: { isWriting: boolean },
) {
  const name = dryRuns[operation];
  // Only a dialog shows the differences. Those of manifests have their values anyway.
  const options = {
    ...(name === operation && { dryRun: true }),
    ...(dialog && name !== 'diffDocuments' && { showValues: true }),
  };
  const inputJson = name && input ? JSON.stringify({ ...input, ...options }) : '';
  const debouncedJson = useSettled(inputJson);
  const query = useQuery({
    queryKey: ['dryRun', name, debouncedJson, dialog !== undefined],
    // The findings explain a refusal, so it is a part of the response.
    async queryFn({ signal }) {
      const events: StackEvent[] = [];
      const onProgress = (event: StackEvent) => events.push(event);
      const result = await call(name as 'diffStack', JSON.parse(debouncedJson), { signal, onProgress }).catch(
        (error: Error) => error,
      );
      // The deployment creates the deploy key, and then says what the repository needs.
      if (result instanceof RequestError && result.problem.code === 'git_denied')
        return { events: [{ type: 'note', message: withoutAccess } satisfies StackEvent], outcome: undefined };
      const outcome: Error | Preview | undefined = Array.isArray(result)
        ? events.find((event) => event.type === 'preview')?.preview
        : result;
      return { events, outcome };
    },
    enabled: debouncedJson !== '' && !dialog?.isWriting,
    // A user must not confirm a difference that a colleague's change has made wrong.
    meta: { watch: dialog ? ['stack', 'service', 'catalog'] : [] },
    refetchInterval: false,
    placeholderData: keepPreviousData,
    gcTime: 0,
  });
  if (inputJson === '') return undefined;
  const isCurrent = debouncedJson === inputJson && !query.isPlaceholderData && query.isFetchedAfterMount;
  const { events = [], outcome } = (isCurrent && query.data) || {};
  const preview = outcome instanceof Error ? undefined : outcome;
  return {
    query,
    isCurrent,
    events,
    preview,
    hasPassed: isCurrent && !query.isFetching && !(outcome instanceof Error),
  };
}

/** Returns the findings about a file; undefined while they are those of an earlier text. */
export function findingsOf(dryRun: DryRun | undefined, path: string): Finding[] | undefined {
  if (dryRun?.isCurrent === false) return undefined;
  return (dryRun?.events ?? []).filter(
    (event): event is Finding => event.type === 'finding' && fileNameOf(event.file) === fileNameOf(path),
  );
}

interface FindingRow {
  kind: keyof typeof tones;
  text: string;
  key?: string;
  place?: string | undefined;
  actions?: WithActions['advice_actions'];
}

/** Shows the findings, warnings and notes among the events; refusals first. */
export function Findings({ events }: { events: readonly StackEvent[] }) {
  const rows = events.flatMap((event): FindingRow[] => {
    if (event.type === 'warning' || event.type === 'note')
      return [{ kind: event.type, text: event.message, actions: event.advice_actions }];
    if (event.type !== 'finding') return [];
    const place = placeOf({ file: fileNameOf(event.file), line: event.line });
    return [{ kind: event.effect, text: event.why, key: event.what, place }];
  });
  if (rows.length === 0) return null;
  const order = Object.keys(tones);
  return (
    <ul className="card list" aria-label="Findings">
      {rows
        .sort((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind))
        .map(({ kind, text, key = '', place, actions }, at) => (
          <li key={at}>
            <div className="row">
              <Status tone={tones[kind]}>{wordsOf(kind)}</Status>
              {key !== '' && <code className="grow">{printable(key)}</code>}
              {place && <small className="muted">{place}</small>}
            </div>
            <Paragraph className="muted" text={text} actions={actions} />
          </li>
        ))}
    </ul>
  );
}

/**
 * Shows the preview of a dry run or its refusal, and the findings. `isBrief`: without the keys that are only ignored or
 * noted.
 */
export function Outcome({
  dryRun: { query, isCurrent },
  isBrief,
  children,
}: {
  dryRun: DryRun;
  /** As for `Failure`. */
  isBrief?: boolean;
  children: (preview: Preview) => ReactNode;
}) {
  return (
    <Loaded query={query}>
      {({ events, outcome }) => (
        <div className="column" aria-busy={!isCurrent}>
          {outcome instanceof Error ? <Failure error={outcome} /> : outcome && children(outcome)}
          <Findings
            events={events.filter((event) => !isBrief || event.type !== 'finding' || event.effect === 'refused')}
          />
        </div>
      )}
    </Loaded>
  );
}

/**
 * Shows the changed records beside an editor, and the host access that they need. `empty` and `hint` appear while there
 * is nothing to check.
 */
export function Review({ dryRun, empty, hint }: { dryRun: DryRun | undefined; empty: string; hint: string }) {
  const summary = ({ changes, host_access: requests }: Preview) => (
    <>
      <Changes changes={splitChanges(changes).own.map(({ action, subject }) => ({ action, subject }))} />
      {requests.map(({ id, service, access }) => (
        <Notice key={id} tone="warn" title={`${service} needs a grant of host access`}>
          <code>{printable(listAccess(access))}</code>
        </Notice>
      ))}
    </>
  );
  return (
    <Section title="Review">
      {dryRun ? <Outcome dryRun={dryRun}>{summary}</Outcome> : <Empty title={empty}>{hint}</Empty>}
    </Section>
  );
}
