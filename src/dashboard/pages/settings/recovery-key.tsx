// Lets an operator check a copy of the recovery key.
// Guarantees: the key stays in the browser. Only its public half is sent.
import { identityToRecipient } from 'age-encryption';
import { useEffect, useState } from 'react';
import { commandLine } from '#model/core/advice.ts';
import { useOperation } from '#dashboard/api/queries.ts';
import { Action } from '#dashboard/ui/action.tsx';
import { TextField } from '#dashboard/ui/fields.tsx';
import { Loaded, Notice } from '#dashboard/ui/layout.tsx';
import { Status } from '#dashboard/ui/text.tsx';

const states = {
  done: ['good', 'An operator has checked the recovery key'],
  unchecked: ['warn', 'No operator has checked the recovery key'],
  missing: ['warn', 'No controller reports a recovery key'],
} as const;

export function RecoveryKey() {
  const setup = useOperation('showSetup', {}, { watch: ['cluster', 'controller'] });
  return (
    <Loaded query={setup}>
      {({ recovery_key: state }) => (
        <div className="row">
          <span className="grow wraps">
            <Status tone={states[state][0]}>{states[state][1]}</Status>
          </span>
          {state !== 'missing' && <Check />}
        </div>
      )}
    </Loaded>
  );
}

/** Returns the public half of the key in a text; undefined if it has no valid key. */
function useRecipient(text: string): string | undefined {
  const [derived, setDerived] = useState<{ key: string; recipient: string }>();
  const key = /AGE-SECRET-KEY-1[0-9A-Z]+/.exec(text.toUpperCase())?.[0] ?? '';
  useEffect(() => {
    identityToRecipient(key).then(
      (recipient) => setDerived({ key, recipient }),
      () => setDerived(undefined),
    );
  }, [key]);
  return derived?.key === key ? derived.recipient : undefined;
}

function Check() {
  const [text, setText] = useState('');
  const recipient = useRecipient(text);
  const isMistyped = text !== '' && recipient === undefined;
  return (
    <Action
      label="Check the key"
      title="Check your recovery key"
      operation="checkRecoveryKey"
      input={{ recipient: recipient ?? '' }}
      command={commandLine('checkRecoveryKey')}
      isIncomplete={recipient === undefined}
      onClose={() => setText('')}
      showResult={() => <Notice tone="good" title="This is the current recovery key" />}
    >
      <TextField
        label="Recovery key"
        type="password"
        placeholder="AGE-SECRET-KEY-1…"
        hint={isMistyped ? 'This is incomplete or mistyped.' : 'Paste your copy. The key stays in this browser.'}
        value={text}
        onChange={({ target }) => setText(target.value)}
      />
    </Action>
  );
}
