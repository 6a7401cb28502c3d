// Edits the files of a deployment. They can be pasted, chosen or dropped.
import { useMutation } from '@tanstack/react-query';
import { lazy, Suspense, useRef, useState } from 'react';
import { Failure, Loading } from '#dashboard/ui/layout.tsx';
import { type DryRun, findingsOf } from '#dashboard/ui/review.tsx';
import { type ComposeFile, readFile, withFile } from './files.ts';
import { QuietButton } from '#dashboard/ui/text.tsx';

const Code = lazy(() => import('#dashboard/ui/code.tsx'));

const example = `# Paste a compose file, or
# drop it here with its .env
services:
  web:
    image: nginx
    ports: ["8080:80"]`;

interface EditorProps {
  files: readonly ComposeFile[];
  dryRun: DryRun | undefined;
  onChange: (files: ComposeFile[]) => void;
}

/** Shows an editor for the files of a stack, in which the user can add, drop and remove files. */
export function Editor({ files, dryRun, onChange }: EditorProps) {
  const [selected, select] = useState(0);
  const [isDraggedOver, setDraggedOver] = useState(false);
  const adding = useMutation({
    gcTime: 0,
    mutationFn: async (added: File[]) =>
      onChange((await Promise.all(added.map(readFile))).reduce(withFile, [...files])),
  });
  const file = files[selected] ?? { path: '', text: '' };
  const edit = (fields: Partial<ComposeFile>): void => onChange(files.with(selected, { ...file, ...fields }));
  const addEmpty = (): void => {
    onChange([
      ...files,
      { path: files.some(({ path }) => path === '.env') ? `file-${files.length}` : '.env', text: '' },
    ]);
    select(files.length);
  };
  const remove = (): void => {
    onChange(files.toSpliced(selected, 1));
    select(0);
  };
  return (
    <>
      <div
        className={isDraggedOver ? 'card editor target' : 'card editor'}
        onDragOver={(event) => {
          if (!event.dataTransfer.types.includes('Files')) return;
          event.preventDefault();
          setDraggedOver(true);
        }}
        onDragLeave={() => setDraggedOver(false)}
        onDrop={(event) => {
          if (event.dataTransfer.files.length === 0) return;
          event.preventDefault();
          setDraggedOver(false);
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
        <Suspense fallback={<Loading />}>
          <Code
            key={selected}
            label={selected === 0 ? 'Compose file' : `Content of file ${selected + 1}`}
            example={selected === 0 ? example : ''}
            text={file.text}
            findings={findingsOf(dryRun, file.path)}
            onChange={(text) => edit({ text })}
          />
        </Suspense>
      </div>
      {adding.error && <Failure error={adding.error} />}
    </>
  );
}

/** Shows a button that lets the user choose files. */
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
