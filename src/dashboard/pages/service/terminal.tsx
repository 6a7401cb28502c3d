// A shell beside an instance, or in its container. Nothing starts until the user opens it.
import { useEffect, useRef, useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import type { DebugEnd } from '#api/debug-protocol.ts';
import { useRecords } from '#dashboard/api/queries.ts';
import { Empty, Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { Command, Sentence } from '#dashboard/ui/text.tsx';
import type { OfService } from './service.ts';
import { openShell, type Shell } from './shell.ts';

/** Shows a terminal in or beside an instance that the user chooses. */
export function Terminal({ service: { name, run } }: OfService) {
  const instances = useRecords('instance', name);
  const [chosen, choose] = useState<string>();
  const [isInside, setInside] = useState(false);
  const [shell, setShell] = useState<Shell>();
  const [end, setEnd] = useState<DebugEnd>();
  const screen = useRef<HTMLDivElement>(null);
  const opener = useRef<HTMLButtonElement>(null);
  useEffect(() => {
    if (!shell || !screen.current) return undefined;
    return openShell(screen.current, shell, (ended) => {
      setEnd(ended);
      opener.current?.focus();
    });
  }, [shell]);
  const running = instances.data?.filter(({ state }) => state !== 'gone' && state !== 'completed') ?? [];
  const instance = running.find(({ instance_id: id }) => id === chosen) ?? running[0];
  const isOpen = shell !== undefined && end === undefined;
  const toggle = (): void => {
    setEnd(undefined);
    setShell(isOpen ? undefined : instance && { instance, isInside });
  };
  if (!shell && !instance)
    return (
      <Loaded query={instances}>
        {() => <Empty title="No instance runs">A terminal needs a running instance.</Empty>}
      </Loaded>
    );
  const id = (isOpen ? shell.instance : instance)?.instance_id ?? name;
  return (
    <div className="column">
      <div className="row">
        <select aria-label="Instance" disabled={isOpen} value={id} onChange={({ target }) => choose(target.value)}>
          {(isOpen ? [shell.instance] : running).map(({ instance_id: instanceId }) => (
            <option key={instanceId}>{instanceId}</option>
          ))}
        </select>
        {run?.image !== undefined && (
          <select
            aria-label="Shell"
            disabled={isOpen}
            value={String(isInside)}
            onChange={({ target }) => setInside(target.value === 'true')}
          >
            <option value="false">Beside the app, with tools</option>
            <option value="true">In the app's container</option>
          </select>
        )}
        <button ref={opener} type="button" className={isOpen ? undefined : 'primary'} onClick={toggle}>
          {isOpen ? 'Close the terminal' : 'Open a terminal'}
        </button>
        <small className="muted" role="status">
          {isOpen
            ? 'Shift+Tab leaves the terminal'
            : end && 'exit_code' in end && `The shell exited with code ${end.exit_code}`}
        </small>
      </div>
      {end && 'message' in end && <Notice tone="bad" title={<Sentence text={end.message} />} />}
      {shell ? (
        <div className="shell">
          <div ref={screen} />
        </div>
      ) : (
        <Empty title="No terminal is open">
          <p>It needs the role operator, and the audit log records it.</p>
          <Command
            text={
              isInside ? commandLine('exec', { service: id, command: ['sh'] }) : commandLine('debug', { instance: id })
            }
          />
        </Empty>
      )}
    </div>
  );
}
