// Edits a file of the current deployment.
// Guarantees: a text stays until it is deployed or discarded, or the browser leaves the dashboard. It replaces a later
// change of the same file only after the user has seen that.
import { keepPreviousData, useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { Link, useSearchParams } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { call } from '#dashboard/api/client.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import Code from '#dashboard/ui/code.tsx';
import { CheckField } from '#dashboard/ui/fields.tsx';
import { Empty, Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { findingsOf, Review, useDryRun } from '#dashboard/ui/review.tsx';
import { Compared } from './compared.tsx';
import { Export } from './export.tsx';
import { PausesCommits } from './pauses-commits.tsx';
import type { OfStack } from './stack.ts';

type StackFile = ResultOf<'readStackFile'>;

/** An edited text, and the file from which it began. */
interface Draft {
  text: string;
  base: StackFile;
}

/** By stack and file. Only in memory: a file such as .env has secrets. */
const drafts = new Map<string, Draft>();
addEventListener('beforeunload', (event) => drafts.size > 0 && event.preventDefault());

/** Loads a file of the stack's current deployment, and shows the form that edits it. */
export default function Edit({ stack, record }: OfStack) {
  const file = useSearchParams()[0].get('file') ?? undefined;
  const latest = record?.deployment;
  // Each read is audited, so only a new deployment repeats it.
  const stored = useQuery({
    queryKey: ['readStackFile', stack, file, latest],
    queryFn: ({ signal }) => call('readStackFile', { stack, file }, { signal }),
    enabled: latest !== undefined,
    placeholderData: keepPreviousData,
    staleTime: 'static',
    refetchInterval: ({ state }) => state.status === 'error' && 30_000,
    gcTime: 0,
  });
  if (latest === undefined)
    return (
      <Empty title="No files were deployed yet">
        <Link href={`/deploy?from=file&stack=${stack}`}>Deploy a compose file</Link>
      </Empty>
    );
  return (
    <Loaded query={stored}>{(found) => <Form key={found.file} stack={stack} record={record} stored={found} />}</Loaded>
  );
}

/** Returns the draft of a file, unless it is the deployed text, and a function that replaces or discards it. */
function useDraft(stack: string, { file, text = '' }: StackFile): [Draft | undefined, (draft?: Draft) => void] {
  const key = `${stack}/${file}`;
  const [savedDraft, setSavedDraft] = useState(drafts.get(key));
  const saveDraft = (next?: Draft): void => {
    if (next && next.text !== text) drafts.set(key, next);
    else drafts.delete(key);
    setSavedDraft(drafts.get(key));
  };
  return [savedDraft?.text === text ? undefined : savedDraft, saveDraft];
}

/**
 * Shows the editor for a file of a stack, with a review of the changes. Warns if another deployment has changed the
 * file.
 */
function Form({ stack, record, stored }: Omit<OfStack, 'services'> & { stored: StackFile }) {
  const { file, files, number } = stored;
  const [draft, saveDraft] = useDraft(stack, stored);
  const [prune, setPrune] = useState(false);
  const [rehearse, setRehearse] = useState(false);
  const [, setSearch] = useSearchParams();
  const text = draft?.text ?? stored.text ?? '';
  const isOutdated = draft !== undefined && draft.base.text !== stored.text;
  const input = { stack, basedOn: number, file, text, prune };
  const dryRun = useDryRun('editStack', draft && !isOutdated ? input : undefined);
  return (
    <>
      {isOutdated && (
        <Notice tone="warn" title={`Another deployment has changed ${file} while you edited it`}>
          <Compared stack={stack} from={draft.base.number} to={number} />
          <p>Your text is still in the editor. Add to it what should stay of this change.</p>
          <div className="row">
            <button type="button" onClick={() => saveDraft({ text, base: stored })}>
              Continue with my text
            </button>
          </div>
        </Notice>
      )}
      <div className="columns deploy">
        <div className="column">
          <div className="card editor">
            <div className="row">
              <select aria-label="File" value={file} onChange={({ target }) => setSearch({ file: target.value })}>
                {[...new Set([...files, file, '.env'])].map((path) => (
                  <option key={path}>{path}</option>
                ))}
              </select>
              <span className="grow" />
              <Export stack={stack} />
              <button type="button" className="quiet" disabled={!draft} onClick={() => saveDraft()}>
                Discard
              </button>
              <Action
                label="Deploy"
                look="primary"
                title={`Deploy ${stack} with the edit of ${file}`}
                operation="editStack"
                input={{ ...input, rehearse }}
                stack={stack}
                isDisabled={!dryRun}
                isIncomplete={!dryRun}
                command={commandLine('editStackFile', { stack, file, prune, rehearse })}
                onDone={() => saveDraft()}
              >
                <PausesCommits record={record} />
              </Action>
            </div>
            <Code
              label={`Content of ${file}`}
              text={text}
              findings={findingsOf(dryRun, file)}
              onChange={(next) => saveDraft({ text: next, base: draft?.base ?? stored })}
            />
          </div>
          <CheckField label="Delete services that are no longer in the file" checked={prune} onChange={setPrune} />
          {!record?.clone?.is_disposable && (
            <CheckField label="Rehearse on a copy of the data first" checked={rehearse} onChange={setRehearse} />
          )}
        </div>
        <Review
          dryRun={dryRun}
          empty={isOutdated ? 'The file has changed' : `This is the file of deployment ${number}`}
          hint="Your changes are checked here while you type."
        />
      </div>
    </>
  );
}
