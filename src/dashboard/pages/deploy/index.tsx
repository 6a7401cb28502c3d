// Deploys compose files as a stack. They stay in the page's memory: a file such as .env has secrets.
import { useMemo, useRef, useState } from 'react';
import { useParams } from 'wouter';
import { Action } from '#dashboard/ui/action.tsx';
import { Empty, Field, Page, Section } from '#dashboard/ui/layout.tsx';
import { ctl } from '#dashboard/ui/text.tsx';
import { Editor } from './editor.tsx';
import { bundleOf, type ComposeFile } from './files.ts';
import { type Deployment, Progress } from './progress.tsx';
import { Review, type StackEvent } from './review.tsx';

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
  const isComplete = stack !== '' && text.trim() !== '';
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
    <Page title="Deploy" summary="Create or update a stack from a compose file. You see the difference first." actions={action}>
      <div className="columns deploy">
        <div className="column">
          <Field label="Stack">
            <input
              placeholder="shop"
              autoCapitalize="off"
              spellCheck={false}
              value={stack}
              onChange={({ target }) => setTyped(target.value)}
            />
          </Field>
          <Editor files={files} onChange={setFiles} />
          <label className="row">
            <input type="checkbox" checked={prune} onChange={({ target }) => setPrune(target.checked)} />
            Delete services that are no longer in the file
          </label>
        </div>
        <Section title="Review">
          {isComplete ? (
            <Review input={input} />
          ) : (
            <Empty title={text.trim() === '' ? 'No compose file yet' : 'The stack needs a name'}>
              <p>The changes appear here, with every key that is refused or ignored.</p>
            </Empty>
          )}
        </Section>
      </div>
    </Page>
  );
}
