// Shows above every page where a change that takes access away is not in effect. A dialog could not: it closes when its
// record is deleted.
import { type Mutation, useMutation, useMutationState } from '@tanstack/react-query';
import { call } from '#dashboard/api/client.ts';
import { queries } from '#dashboard/api/queries.ts';
import type { ResultOf } from '#dashboard/api/types.ts';
import { joinRevocations, type Revocation } from '#model/access/revocation.ts';
import { Notice } from './layout.tsx';
import { QuietButton } from './text.tsx';

const mutationKey = ['waitEnforced'];
const timeoutMs = 60_000;

interface Change {
  /** Of the action: `Delete the device laptop`. */
  title: string;
  revocation: Revocation;
}

type Wait = Mutation<ResultOf<'waitEnforced'>, Error, Change>;

/** Returns a function that follows the revocations in the result of an action, if it has any. */
export function useRevocations(title: string): (result: unknown) => void {
  const { mutate } = useMutation({
    mutationKey,
    gcTime: Infinity,
    mutationFn: ({ revocation }: Change) => call('waitEnforced', { ...revocation, timeoutMs }),
  });
  return (result) => {
    const revocation = joinRevocations([result ?? []].flat());
    if (revocation) mutate({ title, revocation });
  };
}

export function Revocations() {
  const waits = useMutationState({
    filters: { mutationKey },
    select: (wait) => ({ wait: wait as Wait, state: (wait as Wait).state }),
  });
  return waits.map(({ state, wait }) => (
    <Enforcement key={wait.mutationId} {...state} onDismiss={() => queries.getMutationCache().remove(wait)} />
  ));
}

/** Shows a notice while a revocation waits for the nodes, or if one of them has not enforced it. */
function Enforcement({ data, error, status, variables, onDismiss }: Wait['state'] & { onDismiss: () => void }) {
  if (status === 'pending') return <Notice tone="idle" title={`${variables?.title}: waiting for the nodes`} />;
  if (data?.outcome === 'done' && !data.unenforced) return null;

  return (
    <div className="banner">
      <Notice tone="bad" title={`${variables?.title}: the change is stored, but the previous access may still work`}>
        {error && <p>Could not ask the nodes: {error.message}</p>}
        {data?.unenforced?.map(({ message, subject }) => (
          <p key={subject}>
            {subject}: {message}
          </p>
        ))}
        <p>
          A node enforces it once its agent runs and reaches the store.{' '}
          <QuietButton onClick={onDismiss}>Dismiss</QuietButton>
        </p>
      </Notice>
    </div>
  );
}
