// Edits the files of a deployment. They can be pasted, chosen or dropped.
import { useMutation } from '@tanstack/react-query';
import { useRef, useState } from 'react';
import { Failure } from '#dashboard/ui/layout.tsx';
import { type ComposeFile, readFile, withFile } from './files.ts';
import { QuietButton } from '#dashboard/ui/text.tsx';

const example = `# Paste a compose file, or
# drop it here with its .env
services:
  web:
    image: nginx
    ports: ["8080:80"]`;

export function Editor({ files, onChange }: { files: readonly ComposeFile[]; onChange: (files: ComposeFile[]) => void }) {
  const [selected, select] = useState(0);
  const [isTarget, setTarget] = useState(false);
  const adding = useMutation({
    gcTime: 0,
    mutationFn: async (added: File[]) => onChange((await Promise.all(added.map(readFile))).reduce(withFile, [...files])),
  });
  const file = files[selected] ?? { path: '', text: '' };
  const edit = (fields: Partial<ComposeFile>): void => onChange(files.with(selected, { ...file, ...fields }));
  const addEmpty = (): void => {
    onChange([...files, { path: files.some(({ path }) => path === '.env') ? `file-${files.length}` : '.env', text: '' }]);
    select(files.length);
  };
  const remove = (): void => {
    onChange(files.toSpliced(selected, 1));
    select(0);
  };
  return (
    <>
      <div
        className={isTarget ? 'card editor target' : 'card editor'}
        onDragOver={(event) => {
          if (!event.dataTransfer.types.includes('Files')) return;
          event.preventDefault();
          setTarget(true);
        }}
        onDragLeave={() => setTarget(false)}
        onDrop={(event) => {
          if (event.dataTransfer.files.length === 0) return;
          event.preventDefault();
          setTarget(false);
          adding.mutate([...event.dataTransfer.files]);
        }}
      >
        <div className="row">
          {files.map(({ path }, at) => (
            <button key={at} type="button" className="quiet" aria-pressed={at === selected} onClick={() => select(at)}>
              {path || 'No name'}
            </button>
          ))}
          <span className="grow" />
          <QuietButton onClick={addEmpty}>New file</QuietButton>
          <Chooser onChoose={adding.mutate} />
        </div>
        {selected > 0 && (
          <div className="row">
            <input
              className="grow"
              aria-label="Path of the file"
              value={file.path}
              onChange={({ target }) => edit({ path: target.value })}
            />
            <QuietButton onClick={remove}>Remove</QuietButton>
          </div>
        )}
        <Code file={file} isCompose={selected === 0} onChange={(text) => edit({ text })} />
      </div>
      {adding.error && <Failure error={adding.error} />}
    </>
  );
}

/** With line numbers, which the findings name. */
function Code({ file, isCompose, onChange }: { file: ComposeFile; isCompose: boolean; onChange: (text: string) => void }) {
  const numbers = useRef<HTMLPreElement>(null);
  return (
    <div className="code">
      <pre ref={numbers} aria-hidden="true">
        {file.text
          .split('\n')
          .map((_, at) => at + 1)
          .join('\n')}
      </pre>
      <textarea
        aria-label={isCompose ? 'Compose file' : `Content of ${file.path}`}
        placeholder={isCompose ? example : undefined}
        wrap="off"
        onScroll={({ currentTarget }) => numbers.current?.scrollTo(0, currentTarget.scrollTop)}
        spellCheck={false}
        autoCapitalize="off"
        autoComplete="off"
        value={file.text}
        onChange={({ target }) => onChange(target.value)}
      />
    </div>
  );
}

function Chooser({ onChoose }: { onChoose: (files: File[]) => void }) {
  const chooser = useRef<HTMLInputElement>(null);
  return (
    <>
      {' '}
      <QuietButton onClick={() => chooser.current?.click()}>Choose files</QuietButton>
      <input
        ref={chooser}
        type="file"
        multiple
        hidden
        onChange={({ target }) => {
          onChoose([...(target.files ?? [])]);
          target.value = '';
        }}
      />
    </>
  );
}
