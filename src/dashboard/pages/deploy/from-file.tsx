// Deploys compose files as a stack, or applies manifests. They stay in the page's memory: a file such as .env has
// secrets.
import { useState } from 'react';
import { useLocation, useSearchParams } from 'wouter';
import { commandLine } from '#model/core/advice.ts';
import { useOwnStack } from '#dashboard/api/current-user.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField, TextField } from '#dashboard/ui/fields.tsx';
import { Review, useDryRun } from '#dashboard/ui/review.tsx';
import { Editor } from './editor.tsx';
import { bundleOf, type ComposeFile, isManifest } from './files.ts';
import { DeployPage } from './page.tsx';
import { useProgress } from './progress.tsx';

const review = 'The changes appear here, with every key that is refused or ignored.';
const hints = {
  empty: ['No compose file yet', review],
  unnamed: ['The stack needs a name', review],
  manifest: ['These are manifests', 'Apply takes all files, and shows their difference before it writes them.'],
} as const;

/** The files that were not deployed yet. They outlast a visit of another page. */
let draft: ComposeFile[] | undefined;
addEventListener('beforeunload', (event) => draft?.some(({ text }) => text !== '') && event.preventDefault());

/** Shows the page that deploys pasted or dropped files, with a review of the changes. */
export default function FromFile() {
  const [typedStack, setTypedStack] = useState(useSearchParams()[0].get('stack'));
  const [files, setFiles] = useState(draft ?? [{ path: 'compose.yaml', text: '' }]);
  const [prune, setPrune] = useState(false);
  const [rehearse, setRehearse] = useState(false);
  const ownStack = useOwnStack();
  const text = files[0]?.text ?? '';
  const stack = typedStack ?? /^name: *["']?([a-z0-9-]+)["']? *$/m.exec(text)?.[1] ?? ownStack ?? '';
  const input = { stack, bundle: bundleOf(files), prune };
  const nonEmptyFiles = files.filter((file) => file.text.trim() !== '');
  const hasManifests = isManifest(nonEmptyFiles[0]?.text ?? '');
  const isComplete = !hasManifests && stack !== '' && text.trim() !== '';
  const { page, callbacks } = useProgress(stack, 'Edit the files');
  const dryRun = useDryRun('deployStack', isComplete && !page ? input : undefined);
  if (page) return page;
  const hint = hasManifests ? hints.manifest : text.trim() === '' ? hints.empty : hints.unnamed;
  const action = (
    <Action
      label="Deploy"
      look="primary"
      title={`Deploy ${stack}`}
      operation="deployStack"
      input={{ ...input, rehearse }}
      command={commandLine('deployFiles', { stack, files: input.bundle.names, prune, rehearse })}
      isDisabled={!isComplete}
      {...callbacks}
      onDone={(deployed) => {
        draft = undefined;
        callbacks.onDone(deployed);
      }}
    />
  );
  return (
    <DeployPage from="file" actions={hasManifests ? <Apply files={nonEmptyFiles} /> : action}>
      <div className="columns deploy">
        <div className="column">
          <TextField
            label="Stack"
            placeholder="shop"
            disabled={hasManifests}
            value={stack}
            onChange={({ target }) => setTypedStack(target.value)}
          />
          <Editor files={files} dryRun={dryRun} onChange={(changed) => setFiles((draft = changed))} />
          {!hasManifests && (
            <>
              <CheckField label="Delete services that are no longer in the file" checked={prune} onChange={setPrune} />
              <CheckField label="Rehearse on a copy of the data first" checked={rehearse} onChange={setRehearse} />
            </>
          )}
        </div>
        <Review dryRun={dryRun} empty={hint[0]} hint={hint[1]} />
      </div>
    </DeployPage>
  );
}

/** Shows the button that applies these manifests. */
function Apply({ files }: { files: readonly ComposeFile[] }) {
  const paths = files.map(({ path }) => path);
  const [, navigate] = useLocation();
  return (
    <Action
      label="Apply"
      look="primary"
      title={`Apply ${paths.join(', ')}`}
      operation="applyDocuments"
      input={{ sources: files.map(({ path, text }) => ({ file: path, text })) }}
      command={commandLine('apply', { files: paths })}
      onDone={() => {
        draft = undefined;
        navigate('/');
      }}
    />
  );
}
