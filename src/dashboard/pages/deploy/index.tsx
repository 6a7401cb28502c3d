// Deploys compose files as a stack, or applies manifests. They stay in the page's memory: a file such as .env has secrets.
import { useMemo, useRef, useState } from 'react';
import { useLocation, useParams } from 'wouter';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Field, Page, Section } from '#dashboard/ui/layout.tsx';
import { ctl } from '#dashboard/ui/text.tsx';
import { Editor } from './editor.tsx';
import { bundleOf, type ComposeFile } from './files.ts';
import { type Deployment, Progress } from './progress.tsx';
import { Review, type StackEvent } from './review.tsx';

const review = 'The changes appear here, with every key that is refused or ignored.';
const hints = {
  empty: ['No compose file yet', review],
  unnamed: ['The stack needs a name', review],
  manifest: ['This file has manifests', 'Apply shows their difference before it writes them.'],
} as const;

export function Deploy() {
  const [typed, setTyped] = useState(useParams()['stack']);
  const [files, setFiles] = useState<ComposeFile[]>([{ path: 'compose.yaml', text: '' }]);
  const [prune, setPrune] = useState(false);
  const [deployment, setDeployment] = useState<Deployment>();
  const events = useRef<StackEvent[]>([]);
  const text = files[0]?.text ?? '';
  const stack = typed ?? /^name: *["']?([a-z0-9-]+)["']? *$/m.exec(text)?.[1] ?? '';
  const input = useMemo(() => ({ stack, bundle: bundleOf(files), prune }), [stack, files, prune]);
  if (deployment) return <Progress deployment={deployment} onEdit={() => setDeployment(undefined)} />;
  const isManifest = /^kind: /m.test(text) && !/^services:/m.test(text);
  const isComplete = !isManifest && stack !== '' && text.trim() !== '';
  const hint = isManifest ? hints.manifest : text.trim() === '' ? hints.empty : hints.unnamed;
  const action = isComplete ? (
    <Action
      label="Deploy"
      look="primary"
      title={`Deploy ${stack}`}
      operation="deployStack"
      input={input}
      command={ctl('stack', 'deploy', stack, ...input.bundle.names.flatMap((name) => ['-f', name]), ...(prune ? ['--prune'] : []))}
      onOpen={() => (events.current = [])}
      onProgress={(event) => events.current.push(event)}
      onDone={(deployed) => setDeployment({ stack, deployed, events: events.current })}
    />
  ) : (
    <button type="button" className="primary" disabled>
      Deploy
    </button>
  );
  return (
    <Page
      title="Deploy"
      summary="Deploy a compose file as a stack, or apply manifests. You see the difference first."
      actions={isManifest ? <Apply files={files} /> : action}
    >
      <div className="columns deploy">
        <div className="column">
          <Field label="Stack">
            <input
              placeholder="shop"
              disabled={isManifest}
              autoCapitalize="off"
              spellCheck={false}
              value={stack}
              onChange={({ target }) => setTyped(target.value)}
            />
          </Field>
          <Editor files={files} onChange={setFiles} />
          <label className="row">
            <input type="checkbox" disabled={isManifest} checked={prune} onChange={({ target }) => setPrune(target.checked)} />
            Delete services that are no longer in the file
          </label>
        </div>
        <Section title="Review">
          {isComplete ? (
            <Review input={input} />
          ) : (
            <Empty title={hint[0]}>
              <p>{hint[1]}</p>
            </Empty>
          )}
        </Section>
      </div>
    </Page>
  );
}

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
      command={ctl('apply', ...paths.flatMap((path) => ['-f', path]))}
      onDone={() => navigate('/')}
    />
  );
}
