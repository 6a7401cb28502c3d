// The output of a service, a stack or a node. The agents search it, so a search also finds lines that are older than
// those on the page.
import { useMutation } from '@tanstack/react-query';
import { useEffect, useLayoutEffect, useRef, useState } from 'react';
import { useParams, useSearchParams } from 'wouter';
import { useRecords } from '#dashboard/api/queries.ts';
import { Failure, Notice, Page } from '#dashboard/ui/layout.tsx';
import { count, QuietButton } from '#dashboard/ui/text.tsx';
import { TimeRangePicker, useTimeRange } from '#dashboard/ui/time-range.tsx';
import { LogLine } from './line.tsx';
import { download, maxLines, type Selection, useLines } from './lines.ts';

interface LogsProps {
  /** Of the service, the stack or the node. */
  name: string;
  subject: string;
  /** The user can choose one of these instead. `kind` is its parameter in the address. */
  parts?: { kind: 'instance' | 'service'; label: string; ids: readonly string[] };
}

const liveTail = 300;
const maxMissing = 5;
const limits = 'By default, nodes keep the last 16 to 32 MB of an instance, and for three days after its end.';

export function ServiceLogs({ service: { name } }: { service: { name: string } }) {
  const ids = useRecords('instance', name).data?.map(({ instance_id: id }) => id) ?? [];
  return <Logs name={name} subject={`service/${name}`} parts={{ kind: 'instance', label: 'Instance', ids }} />;
}

export function StackLogs({ stack, services }: { stack: string; services: readonly { service: string }[] }) {
  const ids = services.map(({ service }) => service).sort();
  return <Logs name={stack} subject={`stack/${stack}`} parts={{ kind: 'service', label: 'Service', ids }} />;
}

export function NodeLogs() {
  const { id = '' } = useParams();
  return (
    <Page
      title="Logs"
      parents={[{ label: id, href: `/nodes/${id}` }]}
      summary="Of the programs of PhotonCloud on this node"
    >
      <Logs name={id} subject={`node/${id}`} />
    </Page>
  );
}

/**
 * Shows the logs of a service, a stack or a node, with filters that are kept in the URL. `parts` are the instances or
 * services to which the user can narrow them.
 */
function Logs({ name, subject, parts }: LogsProps) {
  const { kind = '', label, ids = [] } = parts ?? {};
  const [parameters, setParameters] = useSearchParams();
  const [range] = useTimeRange();
  const grep = parameters.get('search') ?? '';
  const part = parameters.get(kind) ?? '';
  const set = (key: string, value: string): void => {
    const entries = Object.entries({ ...Object.fromEntries(parameters), [key]: value });
    setParameters(new URLSearchParams(entries.filter(([, chosen]) => chosen !== '')), { replace: true });
  };
  const previous = parameters.has('previous');
  const selection = { subjects: [part ? `${kind}/${part}` : subject], previous, ...range, ...(grep && { grep }) };
  const isCurrentOnly =
    parts && !previous && !grep && (range.since ?? range.until) === undefined && !(kind === 'instance' && part);
  return (
    <div className="column">
      <div className="row">
        <input
          type="search"
          className="grow"
          aria-label="Search the logs"
          placeholder="Search the logs"
          maxLength={256}
          value={grep}
          onChange={({ target }) => set('search', target.value)}
        />
        {parts && (
          <select aria-label={label} value={part} onChange={({ target }) => set(kind, target.value)}>
            <option value="">All {kind}s</option>
            {[...new Set([...ids, part])].map((id) => id && <option key={id}>{id}</option>)}
          </select>
        )}
        <TimeRangePicker unlimited="Live" />
        {parts && (
          <label className="row">
            <input
              type="checkbox"
              checked={previous}
              onChange={({ target }) => set('previous', target.checked ? '1' : '')}
            />
            Only previous instances
          </label>
        )}
      </div>
      {isCurrentOnly && (
        <div className="row">
          <span className="muted">
            Live shows only current instances, not those that a deployment or a rollback has replaced.
          </span>
          <QuietButton onClick={() => set('previous', '1')}>Show previous instances</QuietButton>
        </div>
      )}
      <Lines selection={selection} prefix={`${name}-`} />
      <Download key={JSON.stringify(selection)} selection={selection} name={`${part || name}.log`} />
    </div>
  );
}

/** Shows the selected log lines, and scrolls with new ones while the user is at the end. */
export function Lines({ selection, prefix }: { selection: Selection; prefix: string }) {
  const { grep = '', previous, since, until } = selection;
  const follow = until === undefined && !previous;
  const isSearch = grep !== '' || (since ?? until) !== undefined;
  const { lines, missing, isDone, error } = useLines({ ...selection, follow, tail: isSearch ? maxLines : liveTail });
  const view = useRef<HTMLDivElement>(null);
  const isAtEnd = useRef(true);
  useLayoutEffect(() => {
    if (isAtEnd.current) view.current?.scrollTo(0, view.current.scrollHeight);
  }, [lines]);
  const nothing = `${grep === '' ? 'No output' : 'No line matches'}${isDone ? '' : ' yet'}. ${isSearch || previous ? limits : ''}`;
  return (
    <>
      {error && <Failure error={error} />}
      {missing.length > 0 && (
        <Notice tone="warn" title="Some output is missing">
          {missing.slice(0, maxMissing).map((message) => (
            <p key={message}>{message}</p>
          ))}
          {missing.length > maxMissing && <p>And {missing.length - maxMissing} more. The download lists them all.</p>}
        </Notice>
      )}
      <div
        ref={view}
        className="card logs"
        role="log"
        aria-label="Logs"
        aria-live="off"
        tabIndex={0}
        onScroll={({ currentTarget: element }) =>
          (isAtEnd.current = element.scrollHeight - element.scrollTop - element.clientHeight < 20)
        }
      >
        {lines.length >= (isSearch ? maxLines : liveTail) && (
          <p className="muted">These are the last lines. For earlier ones, choose a time range or download them.</p>
        )}
        {lines.map((line) => (
          <LogLine key={line.number} line={line} prefix={prefix} search={grep} />
        ))}
        {lines.length === 0 && !error && missing.length === 0 && (
          <p className="muted">{follow || isDone ? nothing : 'Searching…'}</p>
        )}
      </div>
    </>
  );
}

/** Shows the button that downloads the selected logs as a file, and its progress. */
function Download({ selection, name }: { selection: Selection; name: string }) {
  const [lines, setLines] = useState(0);
  const stop = useRef<AbortController>(undefined);
  useEffect(() => () => stop.current?.abort(), []);
  const saving = useMutation({
    onMutate: () => setLines(0),
    mutationFn: () => download(selection, name, setLines, (stop.current = new AbortController()).signal),
  });
  return (
    <>
      <div className="row">
        <button type="button" onClick={() => (saving.isPending ? stop.current?.abort() : saving.mutate())}>
          {saving.isPending ? 'Cancel the download' : 'Download'}
        </button>
        <span className="muted" role="status">
          {saving.isPending && `Read ${count(lines, 'line')}…`}
          {saving.data === false && 'The file is incomplete. Its lines with # say why.'}
          {saving.data === true &&
            `The file has all that the nodes keep of this selection, with previous instances. ${limits}`}
        </span>
      </div>
      {saving.error && !stop.current?.signal.aborted && <Failure error={saving.error} />}
    </>
  );
}
