// A field for a whole `.env` file. The controller parses it, as it does for the command line.
import { useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { call } from '#dashboard/api/client.ts';
import { TextArea } from './fields.tsx';
import { Failure } from './layout.tsx';
import { useSettled } from './review.tsx';

/**
 * Returns the `field`, and the `variables` in its text. `isIncomplete`: these are not yet those of the text, or it is
 * invalid, so the form must not be sent.
 */
export function usePastedVariables() {
  const [text, setText] = useState('');
  const settled = useSettled(text);
  const query = useQuery({
    queryKey: ['parseVariables', settled],
    queryFn: ({ signal }) => call('parseVariables', { text: settled }, { signal }),
    enabled: settled.trim() !== '',
    meta: { watch: [] },
    refetchInterval: false,
    gcTime: 0,
  });
  const current = settled === text ? query : undefined;
  const variables = current?.data?.variables ?? {};
  const names = Object.keys(variables);
  const found = names.length > 0 ? `Sets ${names.join(', ')}` : 'It has no line NAME=VALUE';

  const field = (
    <>
      <TextArea
        label="Contents of .env"
        placeholder="NAME=value"
        hint={current?.data ? found : 'It is read as Docker Compose reads it'}
        value={text}
        onChange={({ target }) => setText(target.value)}
      />
      {current?.error && <Failure error={current.error} />}
    </>
  );
  return { field, variables, isIncomplete: text.trim() !== '' && names.length === 0, reset: () => setText('') };
}

/** Shows the field in a form in which most users need none. */
export function FoldedField({ pasted }: { pasted: ReturnType<typeof usePastedVariables> }) {
  return (
    <details>
      <summary>Paste a .env file</summary>
      {pasted.field}
    </details>
  );
}
