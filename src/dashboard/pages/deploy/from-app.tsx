// Deploys an image, or a directory without a compose file.
import { useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useOwnStack } from '#dashboard/api/current-user.ts';
import type { ProgressOf } from '#dashboard/api/types.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { CheckField, TextField, useFields } from '#dashboard/ui/fields.tsx';
import { Failure } from '#dashboard/ui/layout.tsx';
import { FoldedField, usePastedVariables } from '#dashboard/ui/pasted-variables.tsx';
import { Output } from '#dashboard/ui/text.tsx';
import { hostOf } from '#dashboard/ui/values.ts';
import { type Directory, readDirectory } from './directory.ts';
import { HostField, stackNameOf, VariableFields, type Variables } from './fields.tsx';
import { DeployPage } from './page.tsx';
import { useProgress } from './progress.tsx';

/** Enough for the error of a build. */
const shownLines = 40;

export default function FromApp({ from }: { from: 'image' | 'directory' }) {
  const { values, bind, set } = useFields({ image: '', host: '' });
  const [typedStack, setTypedStack] = useState(useOwnStack());
  const [directory, setDirectory] = useState<Directory>();
  const [variables, setVariables] = useState<Variables>([]);
  const pasted = usePastedVariables();
  const [prune, setPrune] = useState(false);
  const [log, setLog] = useState<string[]>([]);

  const image = values.image.trim() || undefined;
  const [imageName = ''] = image?.split('/').at(-1)?.split(/[:@]/) ?? [];
  const stack = typedStack?.trim() ?? stackNameOf(directory?.name ?? imageName);
  const host = hostOf(values.host);
  const { page, callbacks } = useProgress(stack, 'Back to the form');
  if (page) return page;

  const input = {
    stack,
    image,
    files: directory?.files,
    hosts: host ? [{ host }] : undefined,
    variables: { ...pasted.variables, ...Object.fromEntries(variables.filter(([name]) => name !== '')) },
    prune,
  };
  const onProgress = (event: ProgressOf<'deployGenerated'>): void => {
    if (event.type === 'build_output') setLog((lines) => [...lines, event.text].slice(-shownLines));
    else callbacks.onProgress(event);
  };
  return (
    <DeployPage from={from} actions={null}>
      <div className="column form">
        {from === 'image' ? (
          <TextField
            label="Image"
            placeholder="ghost:6"
            hint="Its port is the one that it exposes"
            {...bind('image')}
          />
        ) : (
          <DirectoryField onChange={setDirectory} />
        )}
        <TextField
          label="Stack"
          placeholder="shop"
          hint="Its name in the cluster"
          value={typedStack ?? stack}
          onChange={({ target }) => setTypedStack(target.value)}
        />
        <HostField
          stack={stack}
          isImage={from === 'image'}
          onChoose={(chosen) => set({ host: chosen })}
          {...bind('host')}
        />
        <VariableFields variables={variables} onChange={setVariables} />
        <FoldedField pasted={pasted} />
        <CheckField
          label="Replace the services that this stack has from other files"
          checked={prune}
          onChange={setPrune}
        />
        <div className="row">
          <Action
            label="Deploy"
            look="primary"
            title={`Deploy ${stack}`}
            operation="deployGenerated"
            input={input}
            isDisabled={stack === '' || (!image && !directory) || pasted.isIncomplete}
            command={commandLine('deployGenerated', { stack, image, hosts: host ? [host] : [], prune })}
            {...callbacks}
            onProgress={onProgress}
            onClose={() => setLog([])}
          >
            {log.length > 0 && <BuildOutput lines={log} />}
          </Action>
        </div>
      </div>
    </DeployPage>
  );
}

/** Shows the last lines of a build, scrolled to their end. */
function BuildOutput({ lines }: { lines: readonly string[] }) {
  const scrollToEnd = (frame: HTMLElement | null): void => {
    const output = frame?.firstElementChild;
    if (output) output.scrollTop = output.scrollHeight;
  };
  return (
    <div ref={scrollToEnd}>
      <Output label="Build log" text={lines.join('\n')} />
    </div>
  );
}

function DirectoryField({ onChange }: { onChange: (directory: Directory | undefined) => void }) {
  const [error, setError] = useState<Error>();
  const choose = (files: readonly File[]): void => {
    setError(undefined);
    onChange(undefined);
    if (files.length > 0) readDirectory(files).then(onChange, setError);
  };
  return (
    <>
      <TextField
        label="Directory"
        type="file"
        hint="With a Dockerfile, a static site, or a project in Node.js or Python. Installed packages and ignored files are not sent."
        {...{ webkitdirectory: '' }}
        onChange={({ target }) => choose([...(target.files ?? [])])}
      />
      {error && <Failure error={error} />}
    </>
  );
}
